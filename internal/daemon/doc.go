// Package daemon is the frame of the four long-running commands. It owns their flags --config-dir,
// --health-listen, --log-level, --check and --json, their log, their routes and metrics, and their
// end.
//
// A [Command] declares its settings, and makes one [Daemon] of them, which lives as long as the
// process. When a file in --config-dir changes, the frame loads all settings again and offers them
// to Daemon.Reload.
//
// Invariants:
//
//  1. A reload is in force, refused with a cause, or pending. /health shows which ([Reload]), and
//     the log says that a setting has changed only when the new value is in force.
//  2. Only what the files hold now is offered, so a change that was taken back never runs.
//  3. A reload resets no counter and no timer.
//  4. The health listener stays open until Daemon.Run has returned.
package daemon

// Package daemon is the frame of a long-running command: its settings, its log, its health
// listener, and its end.
//
//	settings, err := daemon.Load("twok proxy", options) // flags, environment and --config-dir
//	log, err := daemon.NewLog(settings.Values())
//	err = daemon.Run(ctx, daemon.Config{Settings: settings, Log: log, Make: newService})
//
// A command gives a function that makes a [Service] of its [Values]. Run calls it at the start, and
// again when a file in --config-dir has changed. The new service then replaces the old one.
// Settings that are wrong replace nothing: the log and the running service report them.
//
// Three settings belong to the frame: config-dir, health-listen and log-level.
//
// Invariants:
//
//  1. The command line and the environment win over a file.
//  2. One service runs at a time. The next one starts when its predecessor has returned.
//  3. The health listener stays open from the first service until everything has ended.
package daemon

// Package install is `twok service`: it makes a command a systemd service, and removes that again.
// It knows what each command needs. Package systemd below it knows files, users and systemd.
//
//	result, err := install.Agent().Install(ctx, install.Options{Settings: given, Log: os.Stderr})
//
// It also reads what was installed: [Target] gives the agent's settings to the commands that
// operate a pair, and [CheckAgent] runs `twok agent --check` as the service would.
//
// Invariants:
//
//  1. Only settings that were given, and the defaults of an installation, are stored. A setting
//     that is not given again stays.
//  2. Nothing is installed if the command's own check refuses. That check runs as the service's
//     user, and reports its error as a ui.Failure.
//  3. A command that is aimed at another pair gets none of the installed settings, and another
//     store gets none of the installed credentials.
package install

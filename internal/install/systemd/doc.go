// Package systemd installs a command of twok as a systemd service, and removes it again.
//
//	unit, err := systemd.Shipped("systemd/twok-agent.service", program)
//	settings, err := systemd.ReadSettings("/etc/twok/agent.env")
//	plan := &systemd.Plan{Name: "twok-agent.service", Unit: unit, Settings: settings, ...}
//	trial, err := plan.Try()          // runs the command's own check as the service's user
//	before, err := plan.Snapshot()
//	changed, err := plan.Apply(ctx, os.Stderr, before)
//	state, err := systemd.Wait(ctx, plan.Name, os.Stderr, ready)
//
// What a command needs is for its caller to say. This package knows files, users and systemd.
//
// Invariants:
//
//  1. Making, printing and trying a [Plan] changes no setting and no unit.
//  2. A file is replaced as a whole, and has its owner and mode before it has its name.
//  3. Apply can be repeated after any interruption. It restarts a service only if the process is
//     older than its unit, its settings or its program.
//  4. No secret is printed, and none is written to a file that others can read.
//  5. Nothing here deletes data.
package systemd

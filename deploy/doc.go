// Package deploy gives the program the systemd units of this directory, so that twok service
// install and a person who copies them start from the same text.
//
//	text, err := deploy.Units.ReadFile("systemd/twok-agent.service")
package deploy

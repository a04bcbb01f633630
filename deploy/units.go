package deploy

import "embed"

// Units are the shipped units, etcd's drop-in and the settings, by their paths below deploy.
//
//go:embed systemd arbiters/*.service
var Units embed.FS

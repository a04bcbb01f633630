// Package control connects twok hand-over, announce-start, await-rejoin, allow-start, backup now
// and restore to their agent.
//
//	out, err := control.HandOver(ctx, dataDir, control.HandOverRequest{Wait: wait, Timeout: timeout})
//
// The first three run inside etcd's unit. Because the agent does the work, that unit needs none of
// the agent's settings and secrets. They speak HTTP over an abstract Unix socket, named after
// the inode of the data directory, so there is no file, and the mount namespaces may differ.
//
// Invariants:
//
//  1. Each side talks only to root, to its own user, and to the owner of the data directory.
//  2. The socket is no interface for other programs.
package control

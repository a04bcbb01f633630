// Package objects is where backups are kept: a directory, a bucket or twok's arbiter server.
//
// It knows nothing of what the objects hold. Unlike the record, they need no compare-and-swap,
// because no name is written twice.
package objects

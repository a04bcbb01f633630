// Package stores opens the arbiter's store that a URL names: http, https, s3, azblob, gs, etcd or
// configmap. A new kind of store needs a case in open, and a package below arbiter/ that keeps the
// contract.
//
// OpenBackup opens the place of the backups, by the same URLs and forms of credentials.
package stores

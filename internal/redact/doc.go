// Package redact keeps the passwords of URLs out of what twok prints.
//
//	fmt.Fprintln(stderr, redact.URLs(err.Error()))
//
// The commands drop or refuse a password where they read a URL. This package is for the texts that
// repeat a URL all the same: errors, the log, and what etcd says of its members.
package redact

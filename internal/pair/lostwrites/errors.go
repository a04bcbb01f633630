package lostwrites

import "errors"

// Errors of this package, beside walsurgery's (ErrNoWAL, ErrCorrupt, ErrUnexpectedFormat) and
// member's (ErrDatabase, ErrInconsistent). Each is wrapped with operation, object and cause; use
// errors.Is. Nothing was changed, whatever the error.
var (
	// ErrNoMember: the path is neither a data directory nor a member directory.
	ErrNoMember = errors.New("no member directory here: expected one that contains wal and snap")
	// ErrNoDatabase: there is a WAL but no snap/db.
	ErrNoDatabase = errors.New("there is no database next to the WAL, " +
		"so what the member had applied cannot be determined")
	// ErrInUse: a process, normally etcd, holds the WAL's lock.
	ErrInUse = errors.New("etcd runs on this directory: " +
		"lost writes are read from a directory that was set aside")
	// ErrSameHistory: the directory's own log holds the fork's first entry, so the other history is
	// its own.
	ErrSameHistory = errors.New("the directory's own history contains the fork's entry: " +
		"nothing was overridden there")
	// ErrForkUnknown: what was given does not show the fork of the histories. Remedy: give
	// another source.
	ErrForkUnknown = errors.New("the fork of the two histories cannot be determined")
	// ErrOtherCluster: the record, or the other directory, is of another cluster or another pair.
	ErrOtherCluster = errors.New("it belongs to another cluster")
)

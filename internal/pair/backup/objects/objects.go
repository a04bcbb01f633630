package objects

import (
	"context"
	"errors"
	"io"
)

// ErrFull means that the store has no room for an object: its quota or its disk is used up.
var ErrFull = errors.New("the backup store is full")

// ErrUnsupported means that the server at a URL keeps no backups.
var ErrUnsupported = errors.New("the server does not keep backups")

// Object is what a listing says of one object.
type Object struct {
	Name string
	Size int64
}

// Store holds objects under names of the form FOLDER/FILE, whose two parts consist of letters,
// digits, dots, dashes and underscores. It is safe for concurrent use.
//
// No call has a deadline of its own, because an object may be large and the link slow. A call, or a
// read of what Get has returned, fails when it has made no progress for 30 s.
type Store interface {
	// Put stores the first size bytes of r. The object appears whole and durable, or not at all, also
	// if the process is killed. Memory does not grow with size. A read of r may block to limit the
	// rate, so each byte is read once, just before it is sent. A failed Put is not repeated, and may
	// have stored the object. If the name is taken, a bucket replaces the object, and the other
	// stores return fs.ErrExist.
	Put(ctx context.Context, name string, r io.Reader, size int64) error
	// Get returns fs.ErrNotExist for an object that is not there.
	Get(ctx context.Context, name string) (io.ReadCloser, error)
	// List returns all objects in a folder, with their full names, in any order. A folder in which
	// nothing was stored is empty. A bucket or a directory that is missing is an error.
	List(ctx context.Context, folder string) ([]Object, error)
	// Delete also succeeds if the object is not there.
	Delete(ctx context.Context, name string) error
}

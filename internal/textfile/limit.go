package textfile

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Limit is the size of the largest file that is read. The bundle of all public authorities has a
// fortieth of it.
const Limit = 8 << 20

const (
	// fifoTimeout is how long a named pipe may take. One in place of a file is usually a mistake.
	fifoTimeout = 2 * time.Second
	// streamTimeout is for a terminal, and for a pipe of the shell such as <(gpg -d FILE), where a
	// person may have to type first.
	streamTimeout = time.Minute
)

var errTooLarge = fmt.Errorf("it is larger than %d MiB, the limit for a file of settings, "+
	"secrets or certificates", Limit>>20)

// ReadBytes is os.ReadFile for a file that a user has named. It refuses one that is larger than
// Limit, and a pipe that does not end in time.
func ReadBytes(name string) ([]byte, error) {
	f, err := os.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0) // a pipe must not block the open
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.Size() > Limit {
		return nil, refusal(name, errTooLarge)
	}
	timeout := streamTimeout
	named := isNamedPipe(name, info)
	if named {
		timeout = fifoTimeout
	}
	deadline := time.Now().Add(timeout)
	if err := f.SetReadDeadline(deadline); err != nil && !errors.Is(err, os.ErrNoDeadline) {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(f, Limit+1))
	for named && err == nil && len(data) == 0 { // it reads as empty until its writer has opened it
		time.Sleep(20 * time.Millisecond)
		data, err = io.ReadAll(io.LimitReader(f, Limit+1))
	}
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return nil, refusal(name, fmt.Errorf("it is a pipe or a device, "+
			"and did not reach EOF within the limit of %v; use a regular file", timeout))
	case len(data) > Limit:
		return nil, refusal(name, errTooLarge)
	}
	return data, err
}

// CheckLimit is for files that a library reads without a limit. It refuses a file that is too
// large, a named pipe and a device, and does not open them. An empty name and a missing file pass.
func CheckLimit(names ...string) error {
	for _, name := range names {
		if err := checkLimit(name); err != nil {
			return err
		}
	}
	return nil
}

func checkLimit(name string) error {
	info, err := os.Stat(name)
	switch {
	case err != nil:
		return nil // the library reports it, if it needs that file
	case info.Size() > Limit:
		return refusal(name, errTooLarge)
	case isNamedPipe(name, info), info.Mode()&fs.ModeDevice != 0 && name != os.DevNull:
		return refusal(name, fmt.Errorf(
			"it is a pipe or a device; use a regular file of at most %d MiB", Limit>>20))
	}
	return nil
}

func isNamedPipe(name string, info fs.FileInfo) bool {
	if info.Mode()&fs.ModeNamedPipe == 0 {
		return false
	}
	var in unix.Statfs_t
	return unix.Statfs(name, &in) != nil || in.Type != unix.PIPEFS_MAGIC
}

func refusal(name string, cause error) error {
	return &fs.PathError{Op: "read", Path: name, Err: cause}
}

package bind

import (
	"bytes"
	"errors"
	"os"
	"time"
)

// BackUp saves a record's value in a new file of the current directory, before that value is
// replaced. It returns the file's name, which is empty for a blank value.
func BackUp(value []byte) (file string, err error) {
	if len(bytes.TrimSpace(value)) == 0 {
		return "", nil
	}
	now := time.Now().UTC().Format("20060102-150405")
	f, err := os.CreateTemp(".", "twok-record-replaced-"+now+"-")
	if err != nil {
		return "", err
	}
	_, err = f.Write(value)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return "", err
	}
	return f.Name(), nil
}

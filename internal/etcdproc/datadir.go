package etcdproc

import (
	"os"
	"path/filepath"
)

// OtherDirectory returns the data directory of a supervised etcd's command, if that is known and is
// not dataDir. Otherwise it returns the empty string.
func OtherDirectory(etcd Etcd, dataDir string) (string, error) {
	command, ok := etcd.(Commander)
	if !ok {
		return "", nil
	}
	told, err := command.Command()
	if err != nil || told.DataDir == "" {
		// The program may be installed later, and a wrapper may set the directory itself. The running
		// etcd is checked as well.
		return "", nil
	}
	etcds, err := filepath.Abs(told.DataDir)
	if err != nil {
		return "", err
	}
	own, err := filepath.Abs(dataDir)
	if err != nil {
		return "", err
	}
	a, aerr := os.Stat(etcds)
	b, berr := os.Stat(own)
	if etcds == own || (aerr == nil && berr == nil && os.SameFile(a, b)) {
		return "", nil
	}
	return told.DataDir, nil
}

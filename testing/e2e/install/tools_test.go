package install

import (
	"context"
	"errors"
	"os"

	"twok/testing/lab"
)

// lastRelease is the commit of 0.5.0, for the downgrade.
const lastRelease = "7f37167"

// everything says that the whole table of routine actions runs, and not the gate's selection.
var everything = os.Getenv("TWOK_ROUTINE") == "full"

// buildTools fills the cache of tools with what the machines get.
func buildTools(ctx context.Context) error {
	_, etcdErr := lab.Etcd(ctx, "3.7", os.Stderr)
	_, ctlErr := lab.Etcdctl(ctx, "3.7", os.Stderr)
	_, utlErr := lab.Etcdutl(ctx, "3.7", os.Stderr)
	_, debianErr := lab.DebianEtcdctl(ctx, os.Stderr)
	if err := errors.Join(etcdErr, ctlErr, utlErr, debianErr); err != nil || !everything {
		return err
	}
	_, etcdErr = lab.Etcd(ctx, "3.6", os.Stderr)
	_, debErr := lab.ReleasedPackage(ctx, lastRelease)
	return errors.Join(etcdErr, debErr)
}

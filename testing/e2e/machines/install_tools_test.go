package machines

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

// installTools fills the cache of tools with what the machines get.
func installTools(ctx context.Context) error {
	_, debianErr := lab.DebianEtcdctl(ctx, os.Stderr)
	if err := errors.Join(etcdTools(ctx), debianErr); err != nil || !everything {
		return err
	}
	_, err := lab.ReleasedPackage(ctx, lastRelease)
	return err
}

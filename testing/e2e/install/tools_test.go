package install

import (
	"context"
	"errors"
	"os"

	"twok/testing/lab"
)

// Releases for the downgrade: one whose units give etcd the agent's variables,
// one that has no hand-over and no packages, and one that has no --former-arbiter.
const (
	withOldUnits         = "73ea9f5"
	withoutHandOver      = "8405b06"
	withoutFormerArbiter = "54accbd"
)

// everything says that the whole table of routine actions runs, and not the gate's selection.
var everything = os.Getenv("TWOK_ROUTINE") == "full"

// buildTools fills the cache of tools with what the machines get.
func buildTools(ctx context.Context) error {
	_, etcdErr := lab.Etcd(ctx, "3.7", os.Stderr)
	_, ctlErr := lab.Etcdctl(ctx, "3.7", os.Stderr)
	_, utlErr := lab.Etcdutl(ctx, "3.7", os.Stderr)
	_, lastErr := lab.ReleasedProgram(ctx, withoutFormerArbiter)
	_, debianErr := lab.DebianEtcdctl(ctx, os.Stderr)
	if err := errors.Join(etcdErr, ctlErr, utlErr, lastErr, debianErr); err != nil || !everything {
		return err
	}
	_, etcdErr = lab.Etcd(ctx, "3.6", os.Stderr)
	_, debErr := lab.ReleasedPackage(ctx, withOldUnits)
	_, programErr := lab.ReleasedProgram(ctx, withoutHandOver)
	return errors.Join(etcdErr, debErr, programErr)
}

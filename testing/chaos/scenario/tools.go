package scenario

import (
	"context"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/testing/lab/disk"
)

// The programs under test, as the outer program hands them to the one in its namespaces.
const (
	envTwok       = "TWOK_SAFETY_TWOK"
	envFailpoints = "TWOK_SAFETY_FAILPOINTS"
)

// Prepare builds what the cells need: etcd, stores, and those of the two builds of twok that are
// not given. It may need the network, so it must run before the namespaces are entered. The
// programs' paths are passed on in the environment. clean removes what was built for this run.
// After an error there is nothing to remove.
func Prepare(ctx context.Context, cells []Cell, twok, failpoints string, log io.Writer) (clean func() error, err error) {
	have := map[string]bool{}
	once := func(what string, get func() error) {
		if !have[what] && err == nil {
			have[what] = true
			err = get()
		}
	}
	for _, c := range cells {
		o := cluster.Options{Minor: c.Minor}
		if c.Fault.Prepare != nil {
			c.Fault.Prepare(&o)
		}
		if o.Disks != "" {
			once("mkfs", func() error { return disk.Prepare(ctx, log) })
		}
		minors := append(slices.Collect(maps.Values(o.MinorOf)), c.Minor)
		if c.Fault.Past != nil {
			minors = lab.Minors
		}
		for _, m := range minors {
			once("etcd "+m, func() error { _, err := lab.Etcd(ctx, m, log); return err })
		}
		switch c.Arbiter {
		case "etcd": // the newest one
			m := lab.Minors[len(lab.Minors)-1]
			once("etcd "+m, func() error { _, err := lab.Etcd(ctx, m, log); return err })
		case "s3":
			once("s3", func() error { _, err := lab.Versitygw(ctx, log); return err })
		case "configmap":
			once("configmap", func() error { _, err := lab.KubeAPIServer(ctx, log); return err })
		}
	}
	if err != nil {
		return nil, err
	}
	dir, clean, err := lab.RunDir("twok-safety-bin-")
	if err != nil {
		return nil, err
	}
	for _, b := range []struct {
		env, given string
		flags      []string
	}{{envTwok, twok, nil}, {envFailpoints, failpoints, []string{"-tags", "failpoints"}}} {
		path := filepath.Join(dir, b.env)
		if b.given == "" {
			err = lab.BuildTwok(ctx, path, b.flags...)
		} else if path, err = filepath.Abs(b.given); err == nil {
			_, err = os.Stat(path)
		}
		if err = errors.Join(err, os.Setenv(b.env, path)); err != nil {
			return nil, errors.Join(err, clean())
		}
	}
	return clean, nil
}

// programs are what Prepare handed on.
func programs() (twok, failpoints string, err error) {
	twok = os.Getenv(envTwok)
	failpoints = os.Getenv(envFailpoints)
	if twok == "" || failpoints == "" {
		err = errors.New("scenario: Prepare was not called")
	}
	return twok, failpoints, err
}

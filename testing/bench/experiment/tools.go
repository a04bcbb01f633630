package experiment

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// Program is a form of twok.
type Program string

// The forms.
const (
	Twok     Program = "twok"     // as it is
	NoToken  Program = "notoken"  // without P4 (a)'s conditions: any token will do
	Released Program = "released" // the last release
)

// lastRelease is the commit of Released, unless releaseVariable names another one.
const lastRelease, releaseVariable = "7f37167", "TWOK_BENCH_RELEASE"

// env hands the path on to the program in its namespaces.
func (p Program) env() string { return "TWOK_EXPERIMENT_" + strings.ToUpper(string(p)) }

func (p Program) path() string {
	path := os.Getenv(p.env())
	if path == "" {
		panic("experiment: " + string(p) + " is not in Experiment.Programs, or Prepare was not called")
	}
	return path
}

// The rule that NoToken lacks. Without it a token of any generation, with any names, lets a
// voter of two claim.
const (
	tokenRule   = "\tcase t.Generation < rec.Era(): // a higher one than the record's was refused before\n\t\treturn TokenGeneration\n\tcase t.Cluster != d.Cluster:\n"
	noTokenRule = "\tcase true:\n\t\treturn None\n\tcase t.Cluster != d.Cluster:\n"
)

// withoutToken writes an overlay for go build, which replaces one file of the core.
func withoutToken(root, dir string) (string, error) {
	path := filepath.Join(root, "internal", "pair", "failover", "eligible.go")
	src, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	if n := strings.Count(string(src), tokenRule); n != 1 {
		return "", fmt.Errorf("switch P4 (a) off: its clause is %d times in %s; make tokenRule say what is there", n, path)
	}
	changed := filepath.Join(dir, "eligible.go")
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{path: changed}})
	if err != nil {
		return "", err
	}
	file := filepath.Join(dir, "overlay.json")
	return file, errors.Join(os.WriteFile(changed, []byte(strings.Replace(string(src), tokenRule, noTokenRule, 1)), 0o644), os.WriteFile(file, overlay, 0o644))
}

// Prepare builds what the experiments need: etcd of these release lines, and their forms of twok. It
// may need the network and so comes before the namespaces. clean removes the forms of twok; with an error there is nothing to remove.
func Prepare(ctx context.Context, es []Experiment, versions []string, log io.Writer) (clean func() error, err error) {
	for _, v := range versions {
		if _, err := lab.Etcd(ctx, v, log); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(es, func(e Experiment) bool { return e.DataSet }) {
			if err := cluster.PrepareDataSet(ctx, v, log); err != nil {
				return nil, err
			}
		}
	}
	// Outside the namespaces, only a case that is played builds its store.
	if slices.ContainsFunc(es, func(e Experiment) bool { return e.Stores }) &&
		slices.ContainsFunc(es, func(e Experiment) bool { return e.Namespaces }) {
		_, s3Err := lab.Versitygw(ctx, log)
		_, etcdErr := lab.Etcd(ctx, lab.Minors[len(lab.Minors)-1], log)
		if err := errors.Join(s3Err, etcdErr); err != nil {
			return nil, err
		}
	}
	dir, clean, err := lab.RunDir("twok-experiment-bin-")
	if err != nil {
		return nil, err
	}
	for _, e := range es {
		for _, p := range e.Programs {
			if err := p.build(ctx, filepath.Join(dir, string(p))); err != nil {
				return nil, errors.Join(err, clean())
			}
		}
	}
	return clean, nil
}

func (p Program) build(ctx context.Context, path string) error {
	if p == Released {
		path, err := lab.ReleasedProgram(ctx, cmp.Or(os.Getenv(releaseVariable), lastRelease))
		return errors.Join(err, os.Setenv(p.env(), path))
	}
	var flags []string
	if p == NoToken {
		root, err := lab.Root()
		if err != nil {
			return err
		}
		overlay, err := withoutToken(root, filepath.Dir(path))
		if err != nil {
			return err
		}
		flags = []string{"-overlay", overlay}
	}
	return errors.Join(lab.BuildTwok(ctx, path, flags...), os.Setenv(p.env(), path))
}

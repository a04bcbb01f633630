package install

import (
	"context"
	"errors"
	"os"
	"slices"

	"twok/arbiter"
	"twok/internal/daemon/check"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/preflight"
	"twok/internal/pair/stores"
)

// This file has what an agent's installation needs while one member grows to a pair.

// Stage says how far a member is on its way into a pair.
type Stage uint8

// The stages.
const (
	InPair  Stage = iota
	Single        // it may be the only member that its cluster has had
	Joining       // it is a learner, or a survivor that waits for one
)

// stage lets the agent of a single member, or of a survivor, be changed and upgraded with all other
// checks.
func (in *installation) stage() Stage {
	if in.options.Stage == InPair && (in.service.IsInstalled() || IsSupervising()) {
		return Single
	}
	return in.options.Stage
}

// relevant leaves out the refusals that only the second voter ends, and the checks behind them.
func (s Stage) relevant(all []check.Result) []check.Result {
	expected := map[string]bool{}
	for _, r := range all {
		ofPair := preflight.Is(r.Name, preflight.OfPair) && r.State != check.OK && !r.Bars
		expected[r.Name] = s == Single && preflight.LacksSecondMember(r) || s == Joining && ofPair
	}
	return slices.DeleteFunc(all, func(r check.Result) bool {
		return expected[r.Name] || expected[r.After]
	})
}

// lasting leaves out the results that are about to change, because the pair grows or moves.
func (in *installation) lasting(all []check.Result) []check.Result {
	return slices.DeleteFunc(slices.Clone(all), func(r check.Result) bool {
		return preflight.Is(r.Name, preflight.OfPair|in.cured)
	})
}

// FindEtcd finds the etcd that runs here. Its Unit is empty unless that unit has started it.
func FindEtcd(ctx context.Context, dataDir string) (etcdprocess.Local, error) {
	return findWithUnit(ctx, func() (etcdprocess.Local, error) {
		return etcdprocess.FindLocal(ctx, dataDir)
	})
}

// WithArbiter calls use with the register that an agent with these options would have. It needs no
// etcd, and installs nothing.
func WithArbiter(ctx context.Context, o Options, use func(arbiter.Register) error) (err error) {
	in := &installation{service: Agent(), options: o}
	in.options.RunAs = "root"
	in.service.plan = func(ctx context.Context, in *installation) error {
		if o.JoinToken != nil {
			if err := in.join(ctx); err != nil {
				return err
			}
		}
		return in.addArbiterAccess()
	}
	if err := in.prepare(ctx); err != nil {
		return err
	}
	trial, err := in.Try()
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, trial.Close()) }()
	register, err := openWith(in.get("arbiter"), trial.Variables())
	if err != nil {
		return err
	}
	return use(arbiter.Current(register))
}

// openWith lends the variables to the libraries below the stores, which read the environment. They
// must not stay there, because an installation would store them as given.
func openWith(url string, variables map[string]string) (_ arbiter.Register, err error) {
	for name, value := range credentialsFrom(variables, os.Environ()) {
		defer func() { err = errors.Join(err, os.Unsetenv(name)) }()
		if err := os.Setenv(name, value); err != nil {
			return nil, err
		}
	}
	return stores.OpenWith(url, variables)
}

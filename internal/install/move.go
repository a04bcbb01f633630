package install

import (
	"errors"
	"fmt"
	"os"
	"strings"

	"twok/arbiter"
	"twok/internal/daemon/setting"
	"twok/internal/pair/stores"
	"twok/internal/ui"
)

// InstalledArbiter is the installed agent's arbiter, or empty.
func (t Target) InstalledArbiter() string {
	installed, err := readInstalled(t.SettingsFile)
	if err != nil {
		return "" // Complete has decided that the command may run without these settings
	}
	return stores.Normalize(installed[setting.Variable("arbiter")])
}

// OpenOldArbiter opens t.OldArbiter. In a move away from the installed store the environment has
// the new store's credentials, so the old one gets the installed credentials and no others.
func (t Target) OpenOldArbiter() (arbiter.Register, error) {
	old, next := t.OldArbiter, t.Arbiter
	installed, err := readInstalled(t.SettingsFile)
	// Complete has decided that the command may run without settings that it cannot read.
	if err != nil || sameStore(old, next) ||
		!sameStore(old, stores.Normalize(installed[setting.Variable("arbiter")])) {
		r, err := stores.OpenFlag(old, nil)
		if err != nil {
			return nil, err
		}
		return arbiter.Current(r), nil
	}
	// A ConfigMap's register reads KUBECONFIG at each call, so that variable has to stay.
	inKubernetes := func(url string) bool { return strings.HasPrefix(url, "configmap:") }
	if file := installed["KUBECONFIG"]; file != "" && inKubernetes(old) && !inKubernetes(next) {
		if err := os.Setenv("KUBECONFIG", file); err != nil {
			return nil, err
		}
	}
	// The AWS library reads its variables once, when the register is opened.
	given := map[string]string{}
	for _, v := range os.Environ() {
		name, value, _ := strings.Cut(v, "=")
		given[name] = value
	}
	if err := replaceAWSVariables(installed); err != nil {
		return nil, err
	}
	r, err := stores.OpenWith(old, installed)
	if err != nil {
		err = ui.Hint(ui.UsageError("--old-arbiter, with the installed credentials: %v", err),
			"correct the installed agent's settings, or omit --old-arbiter")
		return nil, errors.Join(err, replaceAWSVariables(given))
	}
	return arbiter.Current(r), replaceAWSVariables(given)
}

// replaceAWSVariables makes the AWS_* of vars the only ones in the environment.
func replaceAWSVariables(vars map[string]string) (err error) {
	for _, v := range os.Environ() {
		if name, _, _ := strings.Cut(v, "="); strings.HasPrefix(name, "AWS_") {
			err = errors.Join(err, os.Unsetenv(name))
		}
	}
	for name, value := range vars {
		if strings.HasPrefix(name, "AWS_") {
			err = errors.Join(err, os.Setenv(name, value))
		}
	}
	if err != nil {
		return fmt.Errorf("set the environment variables for S3: %w", err)
	}
	return nil
}

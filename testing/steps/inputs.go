package steps

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// Scope says which files of the checkout can change a step's verdict.
type Scope int

// The scopes, from the widest.
const (
	// Everything is each file that git does not ignore.
	Everything Scope = iota
	// Product leaves out the tests of packages that the step's commands do not name, the models,
	// and the files for contributors. The manual counts, because tests run its commands as printed.
	Product
	// Models is for a step that never runs twok: modelPackages, and what those import.
	Models
)

// runsReadme is the package whose tests run the commands of README.md.
const runsReadme = "testing/e2e/machines"

var (
	forContributors = regexp.MustCompile(`^(\.github/|\.ci/|testing/steps/|Makefile$|` +
		`(CHANGELOG|CONTRIBUTING|SECURITY|docs/(testing|running-tests|architecture))\.md$|` +
		`docs/downtime\.svg$)`)
	onlyForModels = regexp.MustCompile(`^(testing/model|internal/pair/failover/testdata)/`)
	modelPackages = []string{"./internal/pair/failover", "./testing/model/...", "./walsurgery",
		"./arbiter", "./testing/tools/surgeon"}
	besideModels = regexp.MustCompile(
		`^(go\.(mod|sum)$|testing/tools/|docs/design/(protocol|rules)\.md$)`)
)

// reads returns the test for a file of the scope.
func (s Scope) reads(ctx context.Context, checkout, recipe string) (func(string) bool, error) {
	switch s {
	case Product:
		return func(file string) bool {
			if strings.HasSuffix(file, "_test.go") {
				return NamesPackage(recipe, path.Dir(file))
			}
			if file == "README.md" { // it quotes figures that these steps measure
				return NamesPackage(recipe, runsReadme)
			}
			return !forContributors.MatchString(file) && !onlyForModels.MatchString(file)
		}, nil
	case Models:
		args := append([]string{"list", "-e", "-deps", "-test"}, modelPackages...)
		text, err := output(ctx, checkout, "go", args...)
		imported := strings.Fields(text)
		return func(file string) bool {
			dir, _, _ := strings.Cut(path.Dir(file), "/testdata")
			return besideModels.MatchString(file) || slices.Contains(imported, "twok/"+dir)
		}, err
	}
	return func(string) bool { return true }, nil
}

// hashInputs returns the hash of all that the step's verdict depends on. It is the same in another
// checkout of the same files.
func (s Step) hashInputs(ctx context.Context, checkout string) (string, error) {
	recipe, err := s.Recipe(ctx, checkout)
	if err != nil {
		return "", err
	}
	reads, scopeErr := s.Reads.reads(ctx, checkout, recipe)
	machine, machineErr := describeMachine(ctx, checkout)
	listed, listErr := output(ctx, checkout, "git", "ls-files", "-zco", "--exclude-standard")
	if err := errors.Join(scopeErr, machineErr, listErr); err != nil {
		return "", err
	}
	h := sha256.New()
	fmt.Fprintf(h, "%q %q\n", strings.ReplaceAll(recipe, checkout+"/", "./"), machine)
	for _, file := range slices.Sorted(strings.SplitSeq(listed, "\x00")) {
		if file == "" || !reads(file) {
			continue
		}
		if err := hashFile(h, checkout, file); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%x", h.Sum(nil)[:8]), nil
}

func hashFile(h io.Writer, checkout, file string) error {
	full := filepath.Join(checkout, file)
	info, err := os.Stat(full)
	switch {
	case errors.Is(err, fs.ErrNotExist): // git lists a deleted file until that is staged
		return nil
	case err != nil:
		return err
	case info.IsDir(): // another repository
		return nil
	}
	data, err := os.ReadFile(full)
	fmt.Fprintf(h, "%q %o %x\n", file, info.Mode()&0o100, sha256.Sum256(data))
	return err
}

func describeMachine(ctx context.Context, checkout string) ([]string, error) {
	toolchain, err := output(ctx, checkout,
		"go", "env", "GOVERSION", "GOARCH", "GOFLAGS", "GOEXPERIMENT", "CGO_ENABLED")
	facts := []string{toolchain, fmt.Sprint(os.Geteuid())}
	for _, setting := range slices.Sorted(slices.Values(os.Environ())) {
		name, value, _ := strings.Cut(setting, "=")
		isPlace := name == "TWOK_ROOT" || name == "TWOK_CACHE"
		if strings.HasPrefix(name, "TWOK_") && value != "" && !isPlace {
			facts = append(facts, setting)
		}
	}
	return facts, err
}

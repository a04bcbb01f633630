package nodeloss

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap"
)

func TestFenceCommand(t *testing.T) {
	t.Parallel()
	const node = "$(touch x) b" // no node has such a name, but a shell would show itself by it
	for script, want := range map[string]string{
		`test "$#,$1" = '1,` + node + `'`: "",
		"exit 3":                          "exit status 3",
		"kill $$":                         "signal: terminated",
		"(sleep 2; touch $0.late) & wait": "did not exit within",
	} {
		t.Run(script, func(t *testing.T) {
			program := writeScript(t, script)
			f := newCommands(program, &scriptedStore{states: []Etcd{threeVoters}})
			if strings.Contains(want, "within") {
				f.FenceTimeout = 200 * time.Millisecond
			}
			f.start(t.Context(), nodeNamed(node), run{effect: fences})
			f.running.Wait()
			if c := f.results()[node]; !c.ended || !isError(c.err, want) {
				t.Errorf("%+v, want %q", c, want)
			}
			if strings.Contains(want, "within") {
				time.Sleep(2500 * time.Millisecond)
				if _, err := os.Stat(program + ".late"); err == nil {
					t.Error("its child has gone on")
				}
			}
		})
	}
}

func writeScript(t *testing.T, script string) string {
	path := filepath.Join(t.TempDir(), "script")
	if err := os.WriteFile(path, []byte("#!/bin/sh\n"+script+"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestCommandThatCannotStart(t *testing.T) {
	program := writeScript(t, "")
	for path, want := range map[string]string{
		program: "", "fence": "not an absolute path", program + " --off": "takes no arguments",
		filepath.Dir(program): "not executable",
	} {
		for _, s := range []Settings{{FenceCommand: path}, {PowerOnCommand: path}} {
			if err := s.CheckCommands(); !isError(err, want) {
				t.Errorf("%+v: %v, want %q", s, err, want)
			}
		}
	}
}

// isError takes an empty text for no error.
func isError(err error, text string) bool {
	return err == nil && text == "" || err != nil && text != "" && strings.Contains(err.Error(), text)
}

func newCommands(program string, store Store) *commands {
	settings := Settings{FenceCommand: program, FenceTimeout: time.Minute}
	return &commands{Settings: settings, store: store, errors: &errorLog{log: zap.NewNop()},
		onEnd: func() {}, byNode: map[string]command{}, stops: map[string]context.CancelFunc{}}
}

// scriptedStore answers with its states in turn, and then fails.
type scriptedStore struct {
	states  []Etcd
	holdErr error
	heldFor time.Duration
}

func (s *scriptedStore) State(context.Context) (Etcd, error) {
	if len(s.states) == 0 {
		return Etcd{}, errSilent
	}
	next := s.states[0]
	s.states = s.states[1:]
	return next, nil
}

func (s *scriptedStore) Hold(_ context.Context, _ string, ttl time.Duration) (func() error, error) {
	if s.holdErr != nil {
		return nil, s.holdErr
	}
	s.heldFor = ttl
	return func() error {
		s.heldFor = 0
		return nil
	}, nil
}

// N6.
func TestFenceAndEtcd(t *testing.T) {
	alone := Etcd{Voters: [][]string{{"b"}}, Stacked: true}
	for name, c := range map[string]struct {
		states     []Etcd
		holdErr    error
		exit       string
		runs, held bool
	}{
		"a survivor":         {states: []Etcd{alone, alone}, runs: true},
		"a failed command":   {states: []Etcd{alone, alone}, exit: "1", runs: true, held: true},
		"three voters":       {states: []Etcd{threeVoters}, holdErr: errSilent, runs: true},
		"no answer":          {},
		"no voters":          {states: []Etcd{{}, {}}},
		"no second answer":   {states: []Etcd{alone}},
		"no hold":            {states: []Etcd{alone, alone}, holdErr: errSilent},
		"a whole pair":       {states: []Etcd{wholePair}},
		"a rejoin meanwhile": {states: []Etcd{alone, wholePair}},
		"a pause meanwhile":  {states: []Etcd{alone, {Voters: alone.Voters, Maintenance: true}}},
	} {
		program := writeScript(t, "touch $0.ran; exit "+c.exit)
		store := &scriptedStore{states: c.states, holdErr: c.holdErr}
		f := newCommands(program, store)
		err := f.fence(t.Context(), nodeNamed("a"))
		_, notRun := os.Stat(program + ".ran")
		if (notRun == nil) != c.runs || (err == nil) != (c.runs && c.exit == "") {
			t.Errorf("%s: has run: %t, with the result %v", name, notRun == nil, err)
		}
		if (store.heldFor >= 2*f.FenceTimeout) != c.held {
			t.Errorf("%s: etcd is held for %v", name, store.heldFor)
		}
	}
}

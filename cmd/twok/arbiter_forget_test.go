package main

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/ui"
)

// forget runs the command with this input.
func forget(t *testing.T, in string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	var out, errs bytes.Buffer
	a := app()
	a.Reader, a.Writer, a.ErrWriter = strings.NewReader(in), &out, &errs
	code = ui.Report(&errs, a.RunContext(t.Context(), append([]string{"twok", "arbiter", "forget"}, args...)))
	return out.String(), errs.String(), code
}

// A record is ended by whoever types its name, if nothing shows that its pair lives. What it held
// is kept.
func TestForget(t *testing.T) {
	t.Chdir(t.TempDir())
	const sure, over = "--accept-data-loss", "--override-live-survivor"
	for _, c := range []struct {
		name, in string
		ago      time.Duration
		args     []string
		code     int
		says     string
	}{
		{"not accepted", "pair\n", time.Hour, []string{over}, ui.ExitUsage, "--accept-data-loss is required"},
		{"another name", "a\n", time.Hour, []string{sure, over}, exitDeclined, `"a" is not "pair"; nothing was changed`},
		{"its name", "pair\n", time.Hour, []string{sure, over}, 0, "Type pair to end this record"},
		{"not asked", "", time.Minute, []string{sure, over, "--yes"}, 0, "--override-live-survivor: the other side may be alive: the record was written"},
	} {
		url, reg := claimStore(t, claimable(c.ago, time.Now()))
		held, _, err := reg.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		out, errs, code := forget(t, c.in, append(c.args, "--arbiter", url)...)
		if code != c.code || !strings.Contains(errs, c.says) {
			t.Errorf("%s: exit %d: %s%s", c.name, code, out, errs)
		}
		now, _, err := reg.Read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		kept, err := filepath.Glob("twok-record-replaced-*")
		if err != nil {
			t.Fatal(err)
		}
		if code != 0 {
			if string(now) != string(held) || len(kept) != 0 {
				t.Errorf("%s: the record is %s, kept: %v", c.name, now, kept)
			}
			continue
		}
		if len(kept) != 1 || !strings.Contains(errs, kept[0]) {
			t.Fatalf("%s: kept: %v, %s", c.name, kept, errs)
		}
		if b, err := os.ReadFile(kept[0]); err != nil || string(b) != string(held) {
			t.Errorf("%s: kept %s, %v", c.name, b, err)
		}
		if err := os.Remove(kept[0]); err != nil {
			t.Fatal(err)
		}
		if _, errs, code := twok(t, "arbiter", "show", "--arbiter", url); code != exitAbsent {
			t.Errorf("%s: show: exit %d: %s", c.name, code, errs)
		}
		if _, errs, code := forget(t, "", sure, over, "--yes", "--arbiter", url); code != exitAbsent {
			t.Errorf("%s: again: exit %d: %s", c.name, code, errs)
		}
		b, err := arbiter.Encode(aRecord())
		if err != nil {
			t.Fatal(err)
		}
		next, err := arbiterRegister(url)
		if err != nil {
			t.Fatal(err)
		}
		if _, v, err := next.Read(t.Context()); err != nil || v.Exists() {
			t.Errorf("%s: %v %v", c.name, v, err)
		}
		if err := next.CompareAndSwap(t.Context(), arbiter.Absent, b); err != nil {
			t.Errorf("%s: the next record: %v", c.name, err)
		}
	}
}

// What nobody can read can be ended, too; what is no record of twok's cannot.
func TestForgetWhatIsNoRecord(t *testing.T) {
	t.Chdir(t.TempDir())
	for value, want := range map[string]int{"{": 0, " ": 0, `{"format":"twok-record","version":99}`: exitFuture, `{"a":1}`: exitForeign} {
		url, reg := claimStore(t, claimable(time.Hour, time.Now()))
		_, v := current(t, reg)
		if err := reg.CompareAndSwap(t.Context(), v, []byte(value)); err != nil {
			t.Fatal(err)
		}
		if out, errs, code := forget(t, "", "--accept-data-loss", "--override-live-survivor", "--yes", "--arbiter", url); code != want {
			t.Errorf("%q: exit %d: %s%s", value, code, out, errs)
		}
	}
}

// Whoever writes the record while it is watched lives.
func TestForgetWatches(t *testing.T) {
	t.Parallel()
	url, reg := claimStore(t, claimable(time.Second, time.Now()))
	errs := writtenWhileWatched(t, reg)
	code := run(t.Context(), []string{"twok", "arbiter", "forget", "--arbiter", url, "--accept-data-loss", "--yes"}, io.Discard, &errs)
	if stderr := errs.String(); code != exitAlive || errs.f != nil || !strings.Contains(stderr, "the record changed while it was being watched") {
		t.Errorf("exit %d: %s", code, stderr)
	}
	current(t, reg)
}

func TestForgetAsksBeforeItWatches(t *testing.T) {
	t.Parallel()
	url, _ := claimStore(t, claimable(time.Hour, time.Now()))
	_, errs, code := forget(t, "no\n", "--accept-data-loss", "--arbiter", url)
	if code != exitDeclined || strings.Contains(errs, "watching") {
		t.Errorf("exit %d: %s", code, errs)
	}
}

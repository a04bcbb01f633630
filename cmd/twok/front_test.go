package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"twok/arbiter"
	"twok/internal/pair/failover"
)

// behindFront returns the URL of a record behind a proxy. The proxy gives each PUT to onPut, and
// passes it on unless onPut has answered.
func behindFront(t *testing.T, record string, onPut func(http.ResponseWriter) (answered bool),
) string {
	t.Helper()
	u, err := url.Parse(record)
	if err != nil {
		t.Fatal(err)
	}
	store := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: u.Scheme, Host: u.Host})
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPut || !onPut(w) {
			store.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(front.Close)
	return front.URL + u.Path
}

// swallowers answer a PUT with a success, and pass nothing on.
var swallowers = map[string]func(http.ResponseWriter) bool{
	"no content": func(w http.ResponseWriter) bool {
		w.WriteHeader(http.StatusNoContent)
		return true
	},
	"block page": func(w http.ResponseWriter) bool {
		_, err := io.WriteString(w, "<html>This request was blocked.</html>")
		return err == nil
	},
}

// writingCommands write the record, and need no etcd.
var writingCommands = map[string][]string{
	"pause":   {"pause"},
	"resume":  {"resume"},
	"undrain": {"undrain"},
	"claim": {"arbiter", "claim", "--member", arbiter.FormatID(claimB), "--wait", "0",
		"--accept-data-loss", "--override-live-survivor", "--yes"},
	"forget": {"arbiter", "forget", "--accept-data-loss", "--override-live-survivor", "--yes"},
}

// recordFor is a record that the command has to change.
func recordFor(command string) arbiter.Record {
	r := claimable(time.Hour, time.Now())
	switch command {
	case "resume":
		r.Pause = true
	case "undrain":
		r.Drain = true
		r.Leaving = claimB
	}
	return r
}

func TestCommandsDoNotBelieveASuccess(t *testing.T) {
	t.Chdir(t.TempDir())
	for front, swallow := range swallowers {
		for command, args := range writingCommands {
			record, _ := claimStore(t, recordFor(command))
			at := behindFront(t, record, swallow)
			out, errs, code := twok(t, append(args, "--arbiter", at)...)
			named := strings.Contains(errs, at) && strings.Contains(errs, "no read shows it")
			cured := strings.Contains(errs, "hint: let requests reach the store itself")
			if code != exitUnknown || !named || !cured {
				t.Errorf("%s behind %s: exit %d:\n%s%s", command, front, code, out, errs)
			}
		}
	}
}

// An agent writes a note between the command's read and its write.
func TestCommandsOutliveANote(t *testing.T) {
	t.Chdir(t.TempDir())
	for command, args := range writingCommands {
		record, reg := claimStore(t, recordFor(command))
		var puts atomic.Int32
		at := behindFront(t, record, func(http.ResponseWriter) bool {
			if puts.Add(1) > 1 {
				return false
			}
			r, v := current(t, reg)
			note := failover.Confirm(r, r.Confirmed, failover.Stamp{Nonce: "note", Now: r.WrittenAt})
			b, err := arbiter.Encode(note)
			if err == nil {
				err = reg.CompareAndSwap(t.Context(), v, b)
			}
			if err != nil {
				t.Error(err)
			}
			return false
		})
		out, errs, code := twok(t, append(args, "--arbiter", at)...)
		if code != 0 || puts.Load() != 2 {
			t.Errorf("%s: exit %d after %d writes:\n%s%s", command, code, puts.Load(), out, errs)
		}
	}
}

// The scratch key is new, or holds the value of an earlier probe.
func TestProbeNamesAFront(t *testing.T) {
	t.Parallel()
	for front, swallow := range swallowers {
		record, _ := claimStore(t, aRecord())
		at := behindFront(t, record, swallow)
		for _, scratch := range []string{"new", "used"} {
			out, errs, code := twok(t, "arbiter", "probe", at)
			named := strings.Contains(errs, "drops-writes") && strings.Contains(errs, "firewall")
			if code != exitUntrusted || !named {
				t.Errorf("%s, %s key: exit %d:\n%s%s", front, scratch, code, out, errs)
			}
			if _, errs, code := twok(t, "arbiter", "probe", "--rounds", "1", record); code != 0 {
				t.Fatalf("the store itself: exit %d: %s", code, errs)
			}
		}
	}
}

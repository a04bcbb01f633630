package compat

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"twok/arbiter"
	pairtoken "twok/internal/pair/token"
	"twok/testing/lab"
)

// start runs a program until the test ends. What it says is logged if the test fails.
func start(t testing.TB, env []string, argv ...string) *bufio.Reader {
	cmd := exec.CommandContext(t.Context(), argv[0], argv[1:]...)
	var said bytes.Buffer
	cmd.Env, cmd.Stderr = cleanEnv(env...), &said
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	out := must(cmd.StdoutPipe())(t)
	check(t, cmd.Start())
	t.Cleanup(func() {
		if err := cmd.Wait(); t.Failed() {
			t.Logf("%q: %v: %s", argv, err, &said)
		}
	})
	return bufio.NewReader(out)
}

// serve runs an arbiter server that prints JSON, and returns its URL and all that it printed.
func serve(t testing.TB, twok string, env []string, args ...string) (url string, ready []byte) {
	out := start(t, env, append([]string{twok, "arbiter", "serve"}, args...)...)
	ready = must(out.ReadBytes('\n'))(t)
	var r struct {
		URL                string
		Leftovers, Damaged []string
	}
	if err := json.Unmarshal(ready, &r); err != nil || len(r.Leftovers)+len(r.Damaged) > 0 {
		t.Fatalf("%v: %s", err, ready)
	}
	return r.URL, ready
}

// values are the texts, numbers and booleans of a JSON value, by their paths.
func values(t *testing.T, text []byte) map[string]string {
	all := map[string]string{}
	walkJSON(t, text, func(path string, v any) {
		switch v.(type) {
		case string, json.Number, bool:
			all[path] = fmt.Sprintf("%#v", v)
		}
	})
	return all
}

func intact(t *testing.T, file string, before, after []byte) {
	t.Helper()
	now := values(t, after)
	for path, value := range values(t, before) {
		if now[path] != value {
			t.Errorf("%s: %s was %s, and is written again as %q", file, path, value, now[path])
		}
	}
}

// rewritten is a stored record as today's code writes it again.
func rewritten(t *testing.T, file string) []byte {
	t.Helper()
	r := must(arbiter.Decode(must(os.ReadFile(file))(t)))(t)
	unknown := r.Extra
	for _, e := range r.History {
		unknown += e.Extra
	}
	if unknown != "" {
		t.Errorf("%s has fields that are not known any more: %s", file, unknown)
	}
	return must(arbiter.Encode(arbiter.Fit(r)))(t)
}

func TestStoredRecordsAndTokens(t *testing.T) {
	eachRelease(t, func(t *testing.T, _, dir string) {
		for _, file := range find(t, dir, "stored", "*", "record.json") {
			intact(t, file, must(os.ReadFile(file))(t), rewritten(t, file))
		}
		for _, file := range find(t, dir, "stored", "*", "token.json") {
			stored := must(os.ReadFile(file))(t)
			token, nonce, err := pairtoken.Decode(stored)
			check(t, err)
			// Released agents refuse a token that differs by a byte from what they would write.
			if again := must(pairtoken.Encode(token, nonce))(t); !bytes.Equal(again, stored) {
				t.Errorf("%s is written again as %s", file, again)
			}
		}
	})
}

// A stored note of a member's Raft is found under its ID, with the version of the tour's etcd.
func TestStoredRaftNotes(t *testing.T) {
	notes := 0
	for _, file := range find(t, "testdata", "*", "stored", "*", "record.json") {
		text := must(os.ReadFile(file))(t)
		var stored struct{ Raft []struct{ ID, Etcd string } }
		check(t, json.Unmarshal(text, &stored))
		r := must(arbiter.Decode(text))(t)
		for _, note := range stored.Raft {
			notes++
			want := arbiter.RaftNote{Member: must(strconv.ParseUint(note.ID, 16, 64))(t)}
			if note.Etcd != "" {
				want.Etcd = 3<<16 | 7
			}
			if got := r.RaftNoteOf(want.Member); got != want {
				t.Errorf("%s: %+v is read as %+v", file, note, got)
			}
		}
	}
	if notes == 0 {
		t.Error("no stored record has a note")
	}
}

var loopback = regexp.MustCompile(`127\.0\.0\.1:\d+`)

// An agent that finds a stored state file and a record that it has never seen writes the file again.
func TestStoredStateFile(t *testing.T) {
	t.Parallel()
	checkout(t)
	other := arbiter.Record{ID: arbiter.NewID(), Nonce: arbiter.NewNonce(), ClusterID: 1, Generation: 1}
	record := must(arbiter.Encode(other))(t)
	store := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != "GET" || r.URL.Path != "/pair" {
			http.Error(w, "only the record is served", http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("ETag", `"1"`)
		w.Write(record)
	}))
	defer store.Close()
	eachRelease(t, func(t *testing.T, _, dir string) {
		for _, file := range find(t, dir, "stored", "*", stateFile) {
			t.Run(filepath.Base(filepath.Dir(file)), func(t *testing.T) {
				// The stored ports may be somebody else's by now.
				stored := loopback.ReplaceAll(must(os.ReadFile(file))(t), []byte(store.Listener.Addr().String()))
				data, nobody := t.TempDir(), "http://"+lab.FreeAddress(t)
				write(t, filepath.Join(data, stateFile), stored)
				start(t, nil, lab.Twok(t), "agent", "--data-dir", data, "--arbiter", store.URL+"/pair",
					"--client-url", nobody, "--peer-url", nobody)
				var again []byte
				lab.Eventually(t, "the agent notes the record", func(context.Context) (err error) {
					if again, err = os.ReadFile(filepath.Join(data, stateFile)); !bytes.Contains(again, []byte(other.ID)) {
						return fmt.Errorf("%v: %s", err, again)
					}
					return nil
				})
				intact(t, file, stored, again)
			})
		}
	})
}

// A server on a stored directory, with a release's variables, serves the same values and ETags to
// those who have the token, and takes a swap from such an ETag.
func TestStoredServer(t *testing.T) {
	checkout(t)
	eachRelease(t, func(t *testing.T, _, dir string) {
		var want map[string]served
		check(t, json.Unmarshal(must(os.ReadFile(filepath.Join(dir, "stored", "server", "served.json")))(t), &want))
		if !strings.Contains(want["pair"].Value, arbiter.Format) {
			t.Fatal("served.json has no record")
		}
		copied, tokens := t.TempDir(), filepath.Join(t.TempDir(), "tokens")
		check(t, os.CopyFS(copied, os.DirFS(filepath.Join(dir, "stored", "server", "dir"))))
		write(t, tokens, []byte("right\n"))
		url, _ := serve(t, lab.Twok(t), []string{"TWOK_SERVE_DIR=" + copied, "TWOK_SERVE_TOKENS_FILE=" + tokens,
			"TWOK_SERVE_JSON=true"}, "--listen", lab.FreeAddress(t))
		for name, v := range want {
			resp, body := request(t, "GET", url+name, "", "Authorization", "Bearer right")
			if got := (served{resp.Header.Get("ETag"), string(body)}); got != v {
				t.Errorf("%s is %+v, and was %+v", name, got, v)
			}
			for _, c := range []struct {
				token  string
				status int
			}{{"wrong", 401}, {"right", 2}, {"right", 412}} {
				resp, _ := request(t, "PUT", url+name, "next", "If-Match", v.ETag, "Authorization", "Bearer "+c.token)
				if !strings.HasPrefix(resp.Status, fmt.Sprint(c.status)) {
					t.Errorf("a swap of %s with the %s token: %s", name, c.token, resp.Status)
				}
			}
		}
	})
}

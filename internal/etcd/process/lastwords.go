package process

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"time"

	"go.uber.org/zap"

	"twok/internal/cri"
	"twok/internal/redact"
)

// Witness is an Etcd that can look into etcd's log. Both modes are.
type Witness interface {
	// LastWords reads the end of the log: a file, the journal, or a container's log. Without the
	// right to do so it finds no fatal line.
	LastWords(ctx context.Context) LastWords
}

// LastWords is why etcd has ended, and who has its log.
type LastWords struct {
	Fatal string // the last fatal line, unless etcd has served since; empty: none was found
	Manager
}

// Command says how a person reads etcd's log.
func (w LastWords) Command() string {
	switch {
	case w.Pod:
		return "crictl logs"
	case w.Unit != "":
		return "journalctl -u " + w.Unit
	}
	return "etcd's log"
}

// output is where a process writes its errors. The next etcd is taken to do the same.
type output struct {
	file string // empty: it is no regular file
	Manager
}

func outputOf(pid int) (o output) {
	o.Manager, _ = ManagerOf(pid) // what is not known shows no log
	stderr := fmt.Sprintf("/proc/%d/fd/2", pid)
	if info, err := os.Stat(stderr); err == nil && info.Mode().IsRegular() {
		o.file, _ = os.Readlink(stderr)
	}
	return o
}

// tailBytes holds the stacks that follow a panic.
const tailBytes = 512 << 10

func (t *tracker) LastWords(ctx context.Context) LastWords {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	t.mu.Lock()
	o := t.output
	t.mu.Unlock()
	var text []byte
	var err error
	if t.cfg.Runtime != "" {
		o.Pod = true
		o.file, err = cri.LogPath(ctx, t.cfg.Runtime, Container(t.cfg.DataDir))
	}
	switch {
	case o.file != "":
		text, err = tail(o.file)
	case o.Unit != "":
		text, err = exec.CommandContext(ctx, "journalctl", "--unit", o.Unit, "--lines=2000",
			"--output=cat", "--quiet", "--no-pager").Output()
	}
	if err != nil {
		t.log.Debug("etcd's log cannot be read", zap.Error(err))
	}
	return LastWords{Fatal: lastFatal(text), Manager: o.Manager}
}

func tail(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(f, max(info.Size()-tailBytes, 0), tailBytes))
}

var (
	// runtimePrefix is what a container runtime puts before each line.
	runtimePrefix = regexp.MustCompile(`^\S+ std(out|err) [FP] `)
	// plainFatal is a fatal line of Go, or of its package flag.
	plainFatal = regexp.MustCompile(
		`^(panic: |fatal error: |flag provided but not defined|invalid (boolean )?value )`)
)

// maxFatal keeps a status readable.
const maxFatal = 300

// lastFatal returns the last fatal line of a log, unless etcd has served clients after it.
func lastFatal(log []byte) (fatal string) {
	for raw := range bytes.Lines(log) {
		// Go indents the panics that follow the first one, which is the cause.
		line := strings.TrimRight(runtimePrefix.ReplaceAllString(string(raw), ""), " \r\n")
		var entry struct{ Level, Msg, Error string }
		switch {
		case plainFatal.MatchString(line):
			// A panic of etcd's logger repeats the entry before it, without the error.
			if first, _, _ := strings.Cut(fatal, ": "); line != "panic: "+first {
				fatal = line
			}
		case json.Unmarshal([]byte(line), &entry) != nil:
		case entry.Msg == "ready to serve client requests":
			fatal = ""
		case entry.Level == "fatal", entry.Level == "panic", entry.Msg == "failed to verify flags":
			fatal = strings.TrimSuffix(entry.Msg+": "+entry.Error, ": ")
		}
	}
	fatal = redact.URLs(strings.Join(strings.Fields(fatal), " "))
	if len(fatal) > maxFatal {
		fatal = strings.ToValidUTF8(fatal[:maxFatal], "") + "…"
	}
	return fatal
}

package e2e

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"twok/testing/chaos/trace"
	"twok/testing/lab"
)

// checkTrace ends every test: the agents did what the core decides.
// With TWOK_E2E_TRACES the traces are kept in that directory.
func (p *pair) checkTrace() {
	if dir := os.Getenv("TWOK_E2E_TRACES"); dir != "" {
		p.keepTraces(filepath.Join(dir, strings.ReplaceAll(p.Name(), "/", "_")))
	}
	ls, err := trace.Read(p.Site("a").Trace, p.Site("b").Trace)
	if errors.Is(err, fs.ErrNotExist) && p.noAgents {
		return
	}
	if err == nil {
		err = trace.Replay(ls)
	}
	if err != nil {
		p.Error(err)
	}
}

func (p *pair) keepTraces(dir string) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		p.Error(err)
		return
	}
	for _, name := range lab.Sites {
		if err := copyFile(filepath.Join(dir, name+".jsonl"), p.Site(name).Trace); err != nil {
			p.Error(err)
		}
	}
}

func copyFile(to, from string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.Create(to)
	if err != nil {
		return err
	}
	if _, err := io.Copy(out, in); err != nil {
		out.Close()
		return err
	}
	return out.Close()
}

// traceOf is the trace of the agents that have this data directory.
func (p *pair) traceOf(dir string) string {
	for _, name := range lab.Sites {
		if s := p.Site(name); s.DataDir == dir {
			return s.Trace
		}
	}
	p.Fatalf("no site has the directory %s", dir)
	return ""
}

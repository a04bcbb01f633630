package lab

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"
)

// server is a server process. It may be killed, and restarted on its data.
type server struct {
	// Log is the file with its output.
	Log string

	what      string // for messages
	site      string // of the Processes; empty: ArbiterSite
	argv, env []string
	readyURL  string // answers once the server is ready
	needsOK   bool   // readyURL must answer with status 200

	procs *Processes
	proc  *Process
}

// launch creates the Processes and starts the server. After an error nothing is left running.
func (s *server) launch(ctx context.Context, place *Place) (err error) {
	if s.site == "" {
		s.site = ArbiterSite
	}
	if s.procs, err = NewProcesses(place); err != nil {
		return err
	}
	if err := s.Start(ctx); err != nil {
		return errors.Join(err, s.Close())
	}
	return nil
}

// Start starts the server, again after Kill, and waits until it serves.
func (s *server) Start(ctx context.Context) error {
	var err error
	if s.proc, err = s.procs.Start(s.site, s.Log, s.env, s.argv...); err != nil {
		return err
	}
	// The readiness probe accepts any certificate.
	client := &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	for {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.readyURL, nil)
		if err != nil {
			return err
		}
		if resp, err := client.Do(req); err == nil {
			resp.Body.Close()
			if !s.needsOK || resp.StatusCode == http.StatusOK {
				return nil
			}
		}
		select {
		case <-s.proc.Done:
			return fmt.Errorf("%s ended at once; see %s", s.what, s.Log)
		case <-ctx.Done():
			return fmt.Errorf("wait for %s: %w; see %s", s.what, ctx.Err(), s.Log)
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// PID is the server's process.
func (s *server) PID() int { return s.proc.PID() }

// Kill ends the server, with its children, by SIGKILL.
func (s *server) Kill() error {
	s.proc.Signal(syscall.SIGKILL) // at once, because finding its children takes time
	if err := s.procs.Kill(s.site); err != nil {
		return err
	}
	s.proc.Wait()
	return nil
}

// Signal sends sig to the server.
func (s *server) Signal(sig syscall.Signal) error {
	if !s.proc.Alive() {
		return fmt.Errorf("send %s to %s: it does not run", sig, s.what)
	}
	s.proc.Signal(sig)
	return nil
}

// Close ends the server. Its data stay.
func (s *server) Close() error { return s.procs.Close() }

// closeWithTest stops the server when the test ends, and prints its log if the test failed.
func (s *server) closeWithTest(t testing.TB) {
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
		if text, err := os.ReadFile(s.Log); err == nil && t.Failed() {
			t.Logf("%s says:\n%s", s.what, text[max(0, len(text)-2000):])
		}
	})
}

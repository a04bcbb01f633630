package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"twok/internal/textfile"
)

// What a supervisor answers of its etcd: version and flags.

func (s *supervisor) Version(ctx context.Context) (string, error) {
	path, err := exec.LookPath(s.cfg.Argv[0])
	var v string
	if err == nil {
		v, err = s.versions.of(ctx, path)
		if err == nil {
			return v, nil
		}
	}
	if id, _, ok := s.etcd(); ok {
		if v, err2 := s.versions.of(ctx, exeOf(id.PID)); err2 == nil {
			return v, nil
		}
	}
	if v := s.versions.last(); v != "" && s.wrapped() {
		return v, nil
	}
	return "", fmt.Errorf("version of etcd: %w", err)
}

func (s *supervisor) Flags(ctx context.Context) (Flags, error) {
	if id, has, ok := s.etcd(); ok && (has || !s.wrapped()) {
		f, err := s.reads.read(ctx, id)
		if err == nil && has {
			s.mu.Lock()
			s.flags = &f
			s.mu.Unlock()
		}
		if !errors.Is(err, ErrNotRunning) {
			return f, err
		}
	}
	s.mu.Lock()
	last := s.flags
	s.mu.Unlock()
	if last != nil && s.wrapped() {
		return *last, nil
	}
	return s.commandFlags()
}

// etcd returns the process to ask for version and flags. That is the process that has the data open
// (has), be it the child or a process that the child started. Without one it is the child.
func (s *supervisor) etcd() (id StartID, has, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refresh(true)
	if s.current != nil {
		if _, ok := s.finder.verify(s.known); ok {
			return s.known.id, true, true
		}
	}
	if ps, err := s.finder.scan(); err == nil && len(ps) > 0 {
		return primary(ps).id, true, true
	}
	return s.process.StartID, false, s.process.Running
}

// wrapped says whether the command is a wrapper, whose flags may differ from those that etcd gets.
func (s *supervisor) wrapped() bool {
	path, err := exec.LookPath(s.cfg.Argv[0])
	return filepath.Base(s.cfg.Argv[0]) != "etcd" ||
		(err == nil && errors.Is(checkBinary(path), errScript))
}

// commandFlags is what the command line, the environment and the configuration file say.
func (s *supervisor) commandFlags() (Flags, error) {
	env := s.cfg.Env
	if env == nil {
		env = os.Environ()
	}
	return parseFlags(s.cfg.Argv, env, textfile.ReadBytes)
}

func (s *supervisor) Command() (Flags, error) {
	if _, err := exec.LookPath(s.cfg.Argv[0]); err != nil {
		return Flags{}, fmt.Errorf("etcd's command: %w", err)
	}
	f, err := s.commandFlags()
	if err == nil && f.DataDir == f.Name+".etcd" && filepath.Base(s.cfg.Argv[0]) != "etcd" {
		f.DataDir = "" // this is etcd's default, and a wrapper may set another directory
	}
	return f, err
}

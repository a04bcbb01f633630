package daemon

import (
	"context"
	"maps"
	"strings"
	"time"

	"go.uber.org/zap"

	"twok/internal/redact"
)

// pollEach is the time between two reads of --config-dir.
const pollEach = time.Second

// awaitChange waits until the settings change, makes a service with them, and asks the running one
// to yield. It returns nil if ctx ends first.
func (r *runner) awaitChange(ctx context.Context, running Service) Service {
	t := time.NewTicker(pollEach)
	defer t.Stop()
	if r.Settings.dir() == "" {
		t.Stop()
	}
	news, outdated := make(chan struct{}, 1), false
	if r.Outdated != nil {
		ctx, stop := context.WithCancel(ctx)
		defer stop()
		go func() { r.Outdated(ctx); news <- struct{}{} }()
	}
	for reported := ""; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-t.C:
		case <-news:
			outdated = true
			t.Reset(pollEach) // Make is tried until it succeeds
		}
		if ctx.Err() != nil {
			return nil
		}
		next, err := r.successor(outdated)
		if next != nil {
			running.Yield()
			return next
		}
		wrong := ""
		if err != nil {
			wrong = strings.ReplaceAll(redact.URLs(err.Error()), "\n", "; ")
		}
		if wrong == reported {
			continue
		}
		reported = wrong
		running.Refused(wrong)
		if err != nil {
			r.Log.Error("the new settings are not used", zap.Error(err))
		} else {
			r.Log.Info("the settings are right again")
		}
	}
}

// successor makes a service if the running one is outdated, or if the files differ from those in
// use. Otherwise it returns nil.
func (r *runner) successor(outdated bool) (_ Service, err error) {
	s := r.Settings
	var files map[string]string
	if s.dir() != "" {
		files, err = ReadDir(s.dir())
	}
	if err != nil || !outdated && maps.Equal(files, s.files) {
		return nil, err
	}
	values, err := s.reload(files)
	if err != nil {
		return nil, err
	}
	level, err := levelOf(values)
	if err != nil {
		return nil, err
	}
	next, err := r.Make(values)
	if err != nil {
		return nil, err
	}
	r.Log.level.SetLevel(level)
	for name, value := range files {
		if s.files[name] != value {
			r.Log.Info("a setting changed", zap.String("name", name),
				zap.String("from", s.files[name]), zap.String("to", value))
		}
	}
	s.files = files
	return next, nil
}

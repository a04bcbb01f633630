package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

// Service is a command's work under one set of settings.
type Service interface {
	// ServeHTTP answers at the health listener, usually through Health.
	http.Handler
	// Run works until ctx ends or Yield was called. An error ends the command.
	Run(ctx context.Context) error
	// Yield asks Run to return as soon as it safely can, because a successor waits.
	Yield()
	// Refused says what is wrong with settings that have changed; empty: nothing any more.
	Refused(why string)
}

// Config says what Run runs.
type Config struct {
	Settings *Settings
	Log      *Log
	// Make checks the values and prepares a service. Its predecessor may still run.
	Make func(Values) (Service, error)
	// Outdated waits until something that Make reads beside the values has changed, or until ctx
	// ends. Make is then called again. It may be nil.
	Outdated func(ctx context.Context)
	// End stops what outlives a service, when the last one has returned. It may be nil.
	End func() error
}

// ListenError says that the address of health-listen cannot be used.
type ListenError struct{ error }

func (e ListenError) Unwrap() error { return e.error }

// Run runs the command until ctx ends or a signal ends it, and returns when everything has stopped.
//
// Errors: those of the first Make, of a service's Run and of End; ListenError.
func Run(ctx context.Context, cfg Config) error {
	first, err := cfg.Make(cfg.Settings.Values())
	if err != nil {
		return err
	}
	r := &runner{Config: cfg}
	r.current.Store(&first)
	var l net.Listener
	if addr := cfg.Settings.Values().String(healthListen); addr != "" {
		if l, err = net.Listen("tcp", addr); err != nil {
			return ListenError{err}
		}
	}
	ctx, stop := signal.NotifyContext(ctx, endSignals()...)
	defer stop()
	g, ctx := errgroup.WithContext(ctx)
	srv := &http.Server{Handler: r, ReadHeaderTimeout: 5 * time.Second}
	g.Go(func() error {
		err := r.runEach(ctx, first)
		if cfg.End != nil {
			err = errors.Join(err, cfg.End())
		}
		return errors.Join(err, srv.Close())
	})
	if l != nil {
		g.Go(func() error {
			if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("health endpoint: %w", err)
			}
			return nil
		})
	}
	return g.Wait()
}

// runner runs one service after another.
type runner struct {
	Config
	current atomic.Pointer[Service]
}

func (r *runner) ServeHTTP(w http.ResponseWriter, q *http.Request) {
	(*r.current.Load()).ServeHTTP(w, q)
}

// runEach runs a service, and then its successor if the settings have changed meanwhile.
func (r *runner) runEach(ctx context.Context, service Service) error {
	for {
		successor := make(chan Service, 1)
		watch, stop := context.WithCancel(ctx)
		go func() { successor <- r.awaitChange(watch, service) }()
		err := service.Run(ctx)
		stop()
		next := <-successor
		if next == nil || err != nil {
			return err
		}
		r.current.Store(&next)
		service = next
	}
}

// endSignals returns the signals that end a command. A signal that was ignored at the start (nohup,
// a shell's background job) stays ignored, because it would also end a supervised etcd.
func endSignals() []os.Signal {
	sigs := []os.Signal{syscall.SIGTERM}
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGHUP} {
		if !signal.Ignored(s) {
			sigs = append(sigs, s)
		}
	}
	return sigs
}

package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"twok/internal/ui"
)

// run runs the daemon until ctx or a signal ends it, and returns when everything has stopped.
func (c Command[C, S]) run(ctx context.Context, first *loaded[C], p Process,
	load func() (*loaded[C], error)) error {
	ctx, stop := signal.NotifyContext(ctx, endSignals()...)
	defer stop()
	level := zap.NewAtomicLevelAt(first.logLevel)
	p.Log = newLog(p.Stderr, level)
	d, err := c.New(ctx, first.config, p)
	if err != nil {
		return err
	}
	r := &reloader[C, S]{daemon: d, load: load, log: p.Log, level: level, inForce: first}
	srv := &http.Server{Handler: Routes(d, r.state), ReadHeaderTimeout: 5 * time.Second}
	g, ctx := errgroup.WithContext(ctx)
	if p.HealthListen != "" {
		l, err := net.Listen("tcp", p.HealthListen)
		if err != nil {
			return ui.Hint(err, "--health-listen needs a free port")
		}
		g.Go(func() error {
			if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
				return fmt.Errorf("health endpoint: %w", err)
			}
			return nil
		})
	}
	reloads, endReloads := context.WithCancel(ctx)
	g.Go(func() error {
		r.run(reloads)
		return nil
	})
	g.Go(func() error {
		defer endReloads()
		err := d.Run(ctx)
		return errors.Join(err, srv.Close())
	})
	return g.Wait()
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

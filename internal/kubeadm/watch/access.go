package watch

import (
	"context"
	"errors"
	"io/fs"
	"net/http"
	"os"
	"time"

	"go.uber.org/zap"

	"twok/internal/clock"
	"twok/internal/kube"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss"
	"twok/internal/textfile"
	"twok/internal/ui"
)

// An apiserver may shorten a token's time to one hour.
const (
	tokenValidity = 7 * 24 * time.Hour
	tokenRenewal  = 30 * time.Minute
)

// keepAccess gives the node-loss controller a kubeconfig with its narrow role. The watcher does
// that and not the installer, so that it also holds after a restore, and after an upgrade of the
// package alone.
func (w *Watcher) keepAccess(ctx context.Context, r lossRole) {
	narrow := facts.Through(facts.ControllerKubeconfig, facts.ProxyServer)
	defer narrow.Close()
	var grantedAt time.Time
	lastError := ""
	for wait := time.Duration(0); clock.Sleep(ctx, wait); {
		wait = w.cfg.Load().Interval
		if time.Since(grantedAt) < tokenRenewal &&
			!isDenied(nodeloss.CheckAccess(ctx, narrow.Client, r.name)) {
			continue
		}
		err := w.grant(ctx)
		if err == nil || ctx.Err() != nil {
			grantedAt = time.Now()
			lastError = ""
			continue
		}
		wait = min(wait, time.Second) // after a boot, the other nodes wait for this one's heartbeat
		if text := ui.OneLine(err.Error()); text != lastError {
			w.log.Warn("the node-loss controller cannot renew its token", zap.String("error", text))
			lastError = text
		}
	}
}

// awaitAccess returns when the first token of this boot is there, or with false when ctx ends.
func awaitAccess(ctx context.Context) bool {
	for wait := time.Duration(0); clock.Sleep(ctx, wait); wait = 100 * time.Millisecond {
		if _, err := os.Stat(facts.ControllerKubeconfig); !errors.Is(err, fs.ErrNotExist) {
			return true
		}
	}
	return false
}

func isDenied(err error) bool {
	code := kube.StatusCode(err)
	_, lacksFile := errors.AsType[*kube.ConfigError](err)
	return lacksFile || code == http.StatusUnauthorized || code == http.StatusForbidden
}

func (w *Watcher) grant(ctx context.Context) error {
	node, err := facts.ReadNode()
	if err != nil {
		return err
	}
	admin, err := facts.Connect(ctx, node)
	if err != nil {
		return err
	}
	defer admin.Close()
	admin.Timeout = kube.AdmissionTimeout
	token, err := nodeloss.Grant(ctx, admin.Client, tokenValidity)
	if err != nil {
		return err
	}
	if err := nodeloss.EnsureStandInClass(ctx, admin.Client); kube.StatusCode(err) != 0 {
		w.log.Warn("no stand-ins can start, because their PriorityClass is refused", zap.Error(err))
	} else if err != nil {
		return err
	}
	text, err := facts.WithToken(facts.AdminKubeconfig, token)
	if err != nil {
		return err
	}
	return textfile.Replace(facts.ControllerKubeconfig, text, func(*os.File) error { return nil })
}

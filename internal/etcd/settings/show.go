package settings

import (
	"errors"
	"fmt"
	"io"

	"go.uber.org/zap"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/ui"
)

// Show lists the settings that were taken from etcd, for --check.
func Show(out io.Writer, taken []Setting) error {
	if len(taken) == 0 {
		return nil
	}
	fmt.Fprintln(out, "TAKEN FROM ETCD")
	w, row := ui.NewTable(out)
	for _, t := range taken {
		row("  --"+t.Name, "%s\t%s", t.Value, t.From)
	}
	fmt.Fprintln(w)
	return w.Flush()
}

// Log logs the settings that were taken from etcd.
func (s Inherited) Log(log *zap.Logger) {
	for _, t := range s.Taken {
		log.Info("taken from etcd", zap.String("setting", t.Name), zap.String("value", t.Value),
			zap.String("from", t.From))
	}
}

// ErrNoEtcd says that no etcd runs, and that no data directory was given.
var ErrNoEtcd = errors.New("no etcd runs on this machine, so its settings cannot be read")

// Explain names the setting to give if the one etcd of this machine cannot be found.
func Explain(err error) error {
	const flag = "set --data-dir (TWOK_DATA_DIR): "
	switch {
	case errors.Is(err, etcdprocess.ErrNotRunning):
		return ui.Hint(ErrNoEtcd, "start etcd; in a container, share etcd's PID namespace; "+
			"or set --data-dir")
	case errors.Is(err, etcdprocess.ErrSeveral):
		err = fmt.Errorf("%w; choose one with --data-dir", err) // the log shows no hint
		return ui.Hint(ui.WithCode(err, ui.ExitUsage), flag+"the directory of this pair's member")
	case errors.Is(err, etcdprocess.ErrElsewhere):
		return ui.Hint(ui.WithCode(err, ui.ExitUsage), flag+"the path of etcd's data directory as this "+
			"process sees it")
	case errors.Is(err, ErrWrapped):
		return ui.Hint(ui.WithCode(err, ui.ExitUsage),
			flag+"the directory that the wrapper passes to etcd")
	case errors.Is(err, etcdprocess.ErrK3s):
		return ui.Hint(err,
			"run etcd separately from k3s, as its external datastore: docs/limits.md#platforms")
	}
	return err
}

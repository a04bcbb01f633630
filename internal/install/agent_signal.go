package install

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	etcdprocess "twok/internal/etcd/process"
	etcdsettings "twok/internal/etcd/settings"
	"twok/internal/install/systemd"
	"twok/internal/ui"
)

// planSignal plans the agent beside an etcd that runs, and returns etcd's data directory.
func planSignal(ctx context.Context, in *installation) (string, error) {
	supervising, err := installedUnit(superviseUnit)
	if err != nil {
		return "", err
	}
	etcd, err := in.findEtcd(ctx)
	if supervising != nil || etcd.Unit == superviseUnit {
		return "", ui.Hint(ui.UsageError("the agent supervises etcd here, in %s", superviseUnit),
			"pass etcd's command after -- again, or run `twok service remove agent` first")
	}
	if errors.Is(err, etcdprocess.ErrNotRunning) {
		return planWithoutEtcd(ctx, in)
	}
	if err != nil {
		return "", etcdsettings.Explain(err)
	}
	in.User = accountOf(etcd)
	if err := in.keepRoot(); err != nil {
		return "", err
	}
	// The unit lets the agent write this directory alone. With its name the agent also finds its
	// state file while etcd is down.
	in.setDefault("data-dir", etcd.DataDir)
	in.adaptTo(etcd)
	in.planJoinOnly(ctx, etcd)
	if etcd.Pod {
		if err := in.adaptToKubelet(ctx, etcd); err != nil {
			return "", err
		}
	}
	if etcd.Container != "" {
		in.User = systemd.Root // only root reaches the engine's volumes and its socket
	}
	if etcd.Container != "" && etcd.Unit == "" {
		if err := in.handOverAtShutdown(etcd); err != nil {
			return "", err
		}
	}
	return etcd.DataDir, in.addDropIn(ctx, etcd.Unit, etcd.DataDir)
}

func accountOf(etcd etcdprocess.Local) systemd.Account {
	return systemd.AccountOf(etcd.UID, etcd.GID, etcd.Groups...)
}

func (in *installation) findEtcd(ctx context.Context) (etcdprocess.Local, error) {
	return FindEtcd(ctx, in.get("data-dir"))
}

// searchesForEtcd ends the search for an etcd that keeps exiting.
const searchesForEtcd = 3

// findWithUnit searches again if etcd has exited before systemd answered. That answer is about the
// next process, so this one would seem to have no unit, and the unit would get no hooks.
func findWithUnit(ctx context.Context, find func() (etcdprocess.Local, error),
) (etcdprocess.Local, error) {
	for range searchesForEtcd {
		etcd, err := find()
		if err != nil || etcd.Unit == "" || etcd.Unit == superviseUnit {
			return etcd, err
		}
		s, err := systemd.Show(ctx, etcd.Unit)
		if err != nil || s.Runs(etcd.PID, etcd.Parent) && !etcd.IsOfK0s() {
			return etcd, err
		}
		if etcd.StillRuns() {
			etcd.Unit = ""
			return etcd, nil
		}
	}
	return etcdprocess.Local{}, fmt.Errorf("etcd keeps exiting: %w", etcdprocess.ErrNotRunning)
}

// planWithoutEtcd plans for a member whose etcd is down, as is one that has to rejoin.
func planWithoutEtcd(ctx context.Context, in *installation) (dataDir string, err error) {
	dataDir = in.get("data-dir")
	if dataDir == "" || !in.options.SkipCheck && !in.dryRun {
		return "",
			ui.Hint(errors.New("etcd is not running on this machine, or not with that data directory"),
				"start etcd; if its member has to rejoin first, set --data-dir and --skip-check")
	}
	in.User, err = systemd.OwnerOf(dataDir)
	if err != nil {
		return "", ui.Hint(err, "--data-dir must be etcd's data directory")
	}
	unit, err := stoppedEtcdUnit(ctx)
	if err := errors.Join(err, in.keepRoot()); err != nil {
		return "", err
	}
	return dataDir, in.addDropIn(ctx, unit, dataDir)
}

// keepRoot makes --run-as root last, because the agent needed it to read etcd's files.
func (in *installation) keepRoot() error {
	installed, err := installedUnit(in.Name)
	if installed != nil && slices.Contains([]string{"", "root", "0"}, installed.Get("User")) {
		in.User = systemd.Root
	}
	return err
}

// stoppedEtcdUnit is the unit that has the drop-in, or else etcd.service if that exists.
func stoppedEtcdUnit(ctx context.Context) (string, error) {
	if found := dropIns(); len(found) > 0 {
		return strings.TrimSuffix(filepath.Base(filepath.Dir(found[0])), ".d"), nil
	}
	if !systemd.Booted() {
		return "", nil
	}
	if s, err := systemd.Show(ctx, "etcd.service"); err != nil || !s.Loaded {
		return "", err
	}
	return "etcd.service", nil
}

// dropIns are the drop-ins that twok has given to units of etcd.
func dropIns() []string {
	found, _ := filepath.Glob(systemd.UnitDir + "/*.service.d/" + etcdDropIn) // the pattern is valid
	return found
}

// addDropIn gives etcd's unit its hooks. An etcd without a unit, such as one in a pod, has none.
func (in *installation) addDropIn(ctx context.Context, etcdUnit, dataDir string) error {
	if etcdUnit == "" {
		in.Unit.Set("Environment")
		return nil
	}
	text, err := in.shippedDropIn("etcd.service.d/"+etcdDropIn, dataDir)
	if err != nil {
		return err
	}
	s, err := systemd.Show(ctx, etcdUnit)
	if err != nil && systemd.Booted() {
		return err
	}
	if in.get("on-stop") == "stop" {
		text.Set("ExecStop")
	} else if s.Loaded {
		if err := handOverFirst(ctx, etcdUnit, text); err != nil {
			return err
		}
	}
	// Without Type=notify the start of the unit promises nothing, and must not wait.
	if !s.Notifies {
		text.Set("ExecStartPost")
	}
	in.Unit.Rename("etcd.service", etcdUnit)
	in.putDropIn(etcdUnit, text)
	return nil
}

// handOverFirst puts the drop-in's ExecStop before the unit's own, which end etcd or its container.
// systemd can only append to that list or empty it, so the drop-in repeats the unit's commands.
func handOverFirst(ctx context.Context, etcdUnit string, dropIn *systemd.Unit) error {
	own, err := systemd.ListBefore(ctx, etcdUnit, etcdDropIn, "ExecStop")
	if err != nil || len(own) == 0 {
		return err
	}
	dropIn.Set("ExecStop", append([]string{"", dropIn.Get("ExecStop")}, own...)...)
	return nil
}

// shippedDropIn is a file of deploy/systemd, for this data directory.
func (in *installation) shippedDropIn(name, dataDir string) (*systemd.Unit, error) {
	text, err := systemd.Shipped("systemd/"+name, in.Program)
	if err == nil {
		text.Replace("--data-dir /var/lib/etcd", systemd.Command("--data-dir", dataDir))
	}
	return text, err
}

func (in *installation) putDropIn(etcdUnit string, text *systemd.Unit) {
	in.hooksEtcd = true
	path := filepath.Join(systemd.UnitDir, etcdUnit+".d", etcdDropIn)
	in.DropIns = append(in.DropIns, systemd.File{Path: path, Data: []byte(text.String())})
}

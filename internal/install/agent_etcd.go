package install

import (
	"context"
	"fmt"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/etcdunit"
	"twok/internal/pair/member"
	"twok/internal/ui"
)

// planJoinOnly plans the setting that keeps the etcd of a pair from founding a cluster on an empty
// disk, even while its agent is stopped. An etcd with data ignores it, so nothing is restarted.
// Where twok cannot edit the settings, the check initial-cluster says what to change.
func (in *installation) planJoinOnly(ctx context.Context, etcd etcdprocess.Local) {
	if !etcd.Flags.Founds || etcd.Unit == "" || etcd.Container != "" {
		return
	}
	if members, err := member.StoredMembers(etcd.DataDir); err != nil || len(members) < 2 {
		return // a single etcd may be meant to begin anew
	}
	unit, err := etcdunit.Read(ctx, etcd.Unit)
	if err == nil && unit.Next.Flags.Founds {
		joinOnly := etcdunit.Change{Flag: "initial-cluster-state", Value: "existing"}
		in.etcdEdit, err = unit.Edit([]etcdunit.Change{joinOnly})
	}
	in.warnOfFounding(err)
}

// applyJoinOnly does not fail the installation, because a running agent holds such a start too.
func (in *installation) applyJoinOnly(ctx context.Context) (changed bool) {
	if in.etcdEdit == nil {
		return false
	}
	fmt.Fprintln(in.options.Log, in.describeJoinOnly())
	err := in.etcdEdit.Apply(ctx, in.options.Log)
	in.warnOfFounding(err)
	return err == nil
}

func (in *installation) describeJoinOnly() string {
	return "setting etcd's initial-cluster-state to existing in " + in.etcdEdit.Changes[0].File +
		", so that it starts no new cluster on an empty disk; etcd is not restarted"
}

func (in *installation) warnOfFounding(err error) {
	if err != nil && in.options.Log != nil {
		fmt.Fprintln(in.options.Log, "warning: set etcd's initial-cluster-state to existing, so that "+
			"it starts no new cluster on an empty disk:", ui.OneLine(err.Error()))
	}
}

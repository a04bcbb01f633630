package install

import (
	"context"
	"maps"
	"path/filepath"
	"slices"

	"twok/internal/cri"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/install/systemd"
)

// shutdownDropIn makes the agent's unit hand over. This is its path below the directory of units,
// and below deploy/systemd.
const shutdownDropIn = agentUnit + ".d/static-pod.conf"

// kubeletScopes are the prefixes of the scopes that etcd may get later, when its machine changes to
// the systemd driver or to another runtime.
var kubeletScopes = []string{"cri-containerd-", "crio-", "docker-"}

// shutdownDropIns are the files that handOverAtShutdown has installed.
func shutdownDropIns() (paths []string) {
	for _, pattern := range []string{shutdownDropIn, "*-.scope.d/" + etcdDropIn} {
		found, _ := filepath.Glob(filepath.Join(systemd.UnitDir, pattern)) // the patterns are valid
		paths = append(paths, found...)
	}
	return paths
}

// adaptToKubelet does for an etcd in a pod what the drop-in does for one with a unit: it is started
// again without delay, and it hands over before the machine goes down.
func (in *installation) adaptToKubelet(ctx context.Context, etcd etcdprocess.Local) error {
	in.setDefault("container-runtime-endpoint", cri.Find(ctx, etcdprocess.Container(etcd.DataDir)))
	return in.handOverAtShutdown(etcd)
}

// handOverAtShutdown is for an etcd in a container, which has no unit to do that.
func (in *installation) handOverAtShutdown(etcd etcdprocess.Local) error {
	if in.get("on-stop") == "stop" {
		in.Obsolete = append(in.Obsolete, shutdownDropIns()...)
		return nil
	}
	shipped := map[string]string{shutdownDropIn: shutdownDropIn}
	for _, prefix := range append([]string{etcd.ScopePrefix}, kubeletScopes...) {
		if prefix != "" {
			shipped[prefix+".scope.d/"+etcdDropIn] = "container-scope.conf"
		}
	}
	for _, path := range slices.Sorted(maps.Keys(shipped)) {
		text, err := systemd.Shipped("systemd/"+shipped[path], in.Program)
		if err != nil {
			return err
		}
		in.DropIns = append(in.DropIns,
			systemd.File{Path: filepath.Join(systemd.UnitDir, path), Data: []byte(text.String())})
	}
	return nil
}

package etcdproc

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Why systemd cannot be asked is told as systemctl tells it: often there is no bus for this user.
func TestSystemdCannotBeAsked(t *testing.T) {
	dir := t.TempDir()
	const script = "#!/bin/sh\necho 'Failed to connect to bus: No such file or directory' >&2\nexit 1\n"
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	_, err := AskSystemd(t.Context(), "etcd.service")
	if err == nil || !strings.Contains(err.Error(), "systemctl show etcd.service: exit status 1: Failed to connect to bus") {
		t.Errorf("%v", err)
	}
}

func TestManagerOf(t *testing.T) {
	const (
		template = "9:pids:/x\n1:name=systemd:/system.slice/system-etcd.slice/etcd@main.service\n0::/\n"
		pod      = "0::/kubelet.slice/kubelet-kubepods.slice/kubelet-kubepods-burstable.slice/kubelet-kubepods-burstable-pod5.slice/cri-a.scope"
		users    = "0::/user.slice/user-1000.slice/user@1000.service/app.slice/etcd.service\n"
	)
	for cgroup, want := range map[string]Manager{
		"0::/system.slice/etcd.service\n": {Unit: "etcd.service"},
		template:                          {Unit: "etcd@main.service"},
		pod:                               {Pod: true},
		users:                             {},
		"0::/user.slice/user-0.slice/session-1.scope\n": {},
		"0::/\n": {},
		"":       {},
	} {
		if got := managerOf(cgroup); got != want {
			t.Errorf("%q: %+v, want %+v", cgroup, got, want)
		}
	}
}

package process

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Why systemd cannot be asked is reported in systemctl's words: often there is no bus for this user.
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

// Under cgroup v2 a container sees no "kubepods" in the path of a control group.
func TestPodWithoutItsCgroup(t *testing.T) {
	const uid = "0b5e6a1c-7d1f-4c59-9d0e-3f6f1b2a4c77"
	const hosts = "812 790 8:1 /var/lib/kubelet/pods/" + uid + "/etc-hosts /etc/hosts rw - ext4 /dev/sda1 rw\n"
	const node = "90 25 0:51 / /var/lib/kubelet/pods/" + uid + "/volumes/x rw - tmpfs tmpfs rw\n"
	const first, child = "Name:\tetcd\nPPid:\t0\n", "Name:\tetcd\nPPid:\t7\n"
	for _, c := range []struct {
		name, cgroup, status, mounts string
		want                         bool
	}{
		{"from a sidecar", "0::/../cri-containerd-5f2c.scope\n", child, hosts, true},
		{"from its own container", "0::/\n", first, hosts, true},
		{"from another pod", "0::/../../pod" + uid + "/5f2c\n", child, "", true},
		{"started by a shell in a pod", "0::/\n", child, hosts, false},
		{"a container of Docker", "0::/../docker-5f2c.scope\n", first, "", false},
		{"on a node", "0::/../podruntime/etcd\n", child, node, false},
	} {
		if got := managerOf(c.cgroup).Pod || isContainerOfPod(c.cgroup, c.status, c.mounts); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}

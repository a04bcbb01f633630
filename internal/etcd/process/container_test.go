package process

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestContainerOfAControlGroup(t *testing.T) {
	id := strings.Repeat("0f", 32)
	ofUnit := Manager{Unit: "kv.service", Engine: "podman", Container: id}
	for cgroup, want := range map[string]Manager{
		"0::/system.slice/docker-ID.scope":                                     {Engine: "docker", Container: id},
		"9:rdma:/system.slice/containerd.service\n1:name=systemd:/docker/ID\n": {Engine: "docker", Container: id},
		"0::/machine.slice/libpod-ID.scope/container":                          {Engine: "podman", Container: id},
		"0::/kubepods.slice/docker-ID.scope":                                   {Pod: true},
		"0::/docker/ID/system.slice/etcd.service":                              {Unit: "etcd.service"},

		"0::/system.slice/kv.service/libpod-payload-ID":              ofUnit,
		"0::/system.slice/kv.service/libpod-payload-ID/container":    ofUnit,
		"0::/system.slice/docker.service/docker/ID":                  {Engine: "docker", Container: id},
		"0::/machine.slice/libpod-conmon-ID.scope":                   {},
		"0::/user.slice/user@5.service/kv.service/libpod-payload-ID": {},
	} {
		if got := managerOf(strings.ReplaceAll(cgroup, "ID", id)); got != want {
			t.Errorf("%s: %+v", cgroup, got)
		}
	}
}

func TestWhoElseMayStartAContainer(t *testing.T) {
	for answer, watched := range map[string]bool{
		`{"State": {"Pid": 7}}`:                                   false,
		`{"State": {"Pid": 6}}`:                                   true,
		`{"State": {"Pid": 6}, "Path": "/sbin/tini"}`:             false,
		`{"State": {"Pid": 6}, "HostConfig": {"Init": true}}`:     false,
		`{"State": {"Pid": 7}, "Config": {"AttachStdout": true}}`: true,
		`{"State": {"Pid": 7}, "Config": {"AttachStdout": true, "Labels": {"com.docker.compose.project": "x"}}}`: false,
		`{"State": {"Pid": 7}, "Config": {"Labels": {"com.docker.swarm.task.id": "x"}}}`:                         true,
	} {
		var c inspectedContainer
		if err := json.Unmarshal([]byte(answer), &c); err != nil {
			t.Fatal(err)
		}
		if p := c.policy(7); p.Watched != watched || p.Name != "no" {
			t.Errorf("%s: %+v", answer, p)
		}
	}
}

func TestScopePrefix(t *testing.T) {
	for cgroup, want := range map[string]string{
		"0::/machine.slice/libpod-ID.scope/container\n":                "libpod-",
		"0::/docker-ID.scope/kubepods.slice/cri-containerd-ID.scope\n": "cri-containerd-",
		"0::/system.slice/kv.service/libpod-payload-ID\n":              "",
		"0::/user.slice/session-1.scope\n":                             "",
	} {
		if got := scopePrefix(strings.ReplaceAll(cgroup, "ID", strings.Repeat("0f", 32))); got != want {
			t.Errorf("%q: %q, want %q", cgroup, got, want)
		}
	}
}

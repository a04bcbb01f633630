package process

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
)

// containerGroup is the control group of a container of Docker or Podman, with either driver.
var containerGroup = regexp.MustCompile(
	`(?:^|/)(docker|libpod)(?:-payload)?[-/]([0-9a-f]{64})(\.scope)?(/container)?$`)

// containerAt returns the container of a control group, if any. A container whose group is directly
// below that of a service is run by that service, as a Quadlet's is.
func containerAt(group string) Manager {
	found := containerGroup.FindStringSubmatch(group)
	if found == nil {
		return Manager{}
	}
	by := Manager{Engine: strings.Replace(found[1], "libpod", "podman", 1), Container: found[2]}
	upToID, _, _ := strings.Cut(group, by.Container)
	if above := path.Dir(upToID); strings.HasSuffix(above, ".service") {
		by.Unit = path.Base(above)
	}
	return by
}

// containerScope is the scope that a runtime with the systemd driver makes for a container.
var containerScope = regexp.MustCompile(`/([a-z][a-z-]*-)[0-9a-f]{64}\.scope\b`)

// scopePrefix takes Local.ScopePrefix from /proc/PID/cgroup.
func scopePrefix(cgroup string) string {
	found := containerScope.FindAllStringSubmatch(cgroup, -1)
	if found == nil {
		return ""
	}
	return found[len(found)-1][1] // the machine itself may be a container
}

// outsideContainer returns the first of a process and its ancestors that is not in a container.
func outsideContainer(pid int, container string) int {
	for {
		var ancestor Local
		by, err := ManagerOf(pid)
		if err != nil || by.Container != container ||
			ancestor.readStatus(fmt.Sprintf("/proc/%d/status", pid)) != nil {
			return pid // after an error, it is the last one that is known
		}
		pid = ancestor.Parent
	}
}

// engineSockets are where the engines serve Docker's API.
var engineSockets = map[string]string{
	"docker": "/run/docker.sock", "podman": "/run/podman/podman.sock",
}

// RestartPolicy is what an engine does when a container exits.
type RestartPolicy struct {
	Container string // its name
	Name      string // no, on-failure, unless-stopped or always
	Retries   int    // of on-failure; zero: no limit
	// Watched says that another program may start etcd again: an orchestrator, a unit that runs the
	// engine's client in the foreground, or a wrapper inside the container.
	Watched bool
}

// inspectedContainer is a part of the engine's answer.
type inspectedContainer struct {
	Name   string
	Path   string // of its first process
	State  struct{ Pid int }
	Config struct {
		AttachStdout bool
		Labels       map[string]string
	}
	HostConfig struct {
		Init          bool
		RestartPolicy struct {
			Name              string
			MaximumRetryCount int
		}
	}
}

// AskEngine asks for the policy of the container in which a process runs.
func AskEngine(ctx context.Context, by Manager, pid int) (RestartPolicy, error) {
	socket := engineSockets[by.Engine]
	transport := &http.Transport{DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", socket)
		}}
	fail := func(err error) (RestartPolicy, error) {
		return RestartPolicy{}, fmt.Errorf("the restart policy of the container %.12s: %w",
			by.Container, err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet,
		"http://localhost/containers/"+by.Container+"/json", nil)
	if err != nil {
		return fail(err)
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return fail(err)
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fail(fmt.Errorf("%s answers %s", socket, resp.Status))
	}
	var c inspectedContainer
	if err := json.NewDecoder(resp.Body).Decode(&c); err != nil {
		return fail(err)
	}
	return c.policy(pid), nil
}

func (c inspectedContainer) policy(pid int) RestartPolicy {
	given := c.HostConfig.RestartPolicy
	p := RestartPolicy{Container: strings.TrimPrefix(c.Name, "/"), Name: cmp.Or(given.Name, "no"),
		Retries: given.MaximumRetryCount}
	has := func(label string) bool { return c.Config.Labels[label] != "" }
	isOrchestrated := has("com.docker.swarm.task.id") || has("com.hashicorp.nomad.alloc_id") ||
		has("PODMAN_SYSTEMD_UNIT")
	isInForeground := c.Config.AttachStdout && !has("com.docker.compose.project")
	endsWithChild := c.HostConfig.Init ||
		slices.Contains([]string{"tini", "tini-static", "dumb-init", "catatonit"}, path.Base(c.Path))
	isWrapped := c.State.Pid != pid && !endsWithChild
	p.Watched = isOrchestrated || isInForeground || isWrapped
	return p
}

package placed

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	etcdapi "twok/internal/etcd/api"
	"twok/internal/leader"
	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// Rig is a cluster with etcd's own timing.
type Rig struct {
	*cluster.Test
	// Program is twok, Env is added to its environment.
	Program string
	Env     []string
	Running map[string]*lab.Process

	t       testing.TB
	writers int
}

// Start starts the members, and no `twok leader` yet.
func Start(t testing.TB, o cluster.Options) *Rig {
	t.Helper()
	o.Real = true
	c := cluster.Start(t, o)
	return &Rig{Test: c, t: t, Running: map[string]*lab.Process{},
		Program: cmp.Or(os.Getenv("TWOK_BENCH_PROGRAM"), lab.Twok(t))}
}

// Command is the command line at a member's site. Of a flag that is given twice the second counts.
func (r *Rig) Command(site string, flags ...string) []string {
	argv := []string{r.Program, "leader"}
	if slices.Contains(r.Members(), site) {
		argv = append(argv, "--client-url", r.Site(site).ClientURL, "--peer-url", r.Site(site).PeerURL)
	}
	if tls := r.TLS(); tls != nil {
		argv = append(argv, "--client-cert", tls.AgentCert, "--client-key", tls.AgentKey, "--client-ca", tls.CA,
			"--peer-cert", tls.Cert, "--peer-key", tls.Key, "--peer-ca", tls.CA)
	}
	return append(argv, flags...)
}

// Launch starts the process of a site.
func (r *Rig) Launch(site string, flags ...string) {
	r.t.Helper()
	var err error
	r.Running[site], err = r.Run(site, "leader", r.Env,
		append(r.Command(site, flags...), "--health-listen", ":7381")...)
	r.Must(err)
}

// LaunchAll starts one at each member, and waits until each sees that all follow.
func (r *Rig) LaunchAll(flags ...string) {
	r.t.Helper()
	for _, site := range r.Members() {
		r.Launch(site, flags...)
	}
	r.AwaitAllFollow()
}

// AwaitAllFollow waits until the process of each member sees that all follow.
func (r *Rig) AwaitAllFollow() {
	r.t.Helper()
	for _, site := range r.Members() {
		r.Until(site, "all follow", func(st leader.Status) bool {
			return st.Ready && !slices.ContainsFunc(st.Members, func(m leader.MemberStatus) bool {
				return m.State.CutOff() || m.State == leader.StateUnreached || m.State == leader.StateUnclear
			})
		})
	}
}

// StopAll ends the processes. Those that were running must exit with 0.
func (r *Rig) StopAll() {
	r.t.Helper()
	for site, p := range r.Running {
		if p.Alive() {
			p.End(syscall.SIGTERM, lab.WaitTimeout)
			if !p.Succeeded() {
				r.t.Errorf("twok leader at %s has failed at SIGTERM", site)
			}
		}
	}
	clear(r.Running)
}

// Get asks the health listener of a site.
func (r *Rig) Get(ctx context.Context, site, path string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+r.Host(site)+":7381"+path, nil)
	if err != nil {
		return "", err
	}
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// Until waits for a status at a site.
func (r *Rig) Until(site, what string, ok func(leader.Status) bool) {
	r.t.Helper()
	lab.Eventually(r.t, "at "+site+": "+what, func(ctx context.Context) error {
		var st leader.Status
		text, err := r.Get(ctx, site, "/health")
		if err == nil {
			err = json.Unmarshal([]byte(text), &st)
		}
		if err == nil && !ok(st) {
			err = fmt.Errorf("the status is %s", text)
		}
		return err
	})
}

// AwaitReason waits for a reason at a site.
func (r *Rig) AwaitReason(site string, reason leader.Reason) {
	r.t.Helper()
	r.Until(site, string(reason), func(st leader.Status) bool { return st.Reason == reason })
}

// CountInLog counts a text in the logs of all processes that have run.
func (r *Rig) CountInLog(text string) (n int) {
	r.t.Helper()
	logs, err := filepath.Glob(filepath.Join(r.Options.Dir, "*-leader.log"))
	r.Must(err)
	for _, file := range logs {
		log, err := os.ReadFile(file)
		r.Must(err)
		n += strings.Count(string(log), text)
	}
	return n
}

// Transfers counts all leadership transfers so far.
func (r *Rig) Transfers() int { return r.CountInLog(`"the leadership was transferred"`) }

// EtcdLogs is what all members have logged so far, by site.
func (r *Rig) EtcdLogs() map[string]string {
	r.t.Helper()
	logs := map[string]string{}
	for _, site := range r.Members() {
		text, err := os.ReadFile(r.Site(site).EtcdLog)
		r.Must(err)
		logs[site] = string(text)
	}
	return logs
}

// ID is the member ID of a site.
func (r *Rig) ID(site string) (id uint64) {
	r.t.Helper()
	lab.Eventually(r.t, "the ID of "+site, func(ctx context.Context) error {
		st, err := r.Site(site).Status(ctx)
		if err == nil {
			id = st.Header.MemberId
		}
		return err
	})
	return id
}

// Lead makes a site's member the leader, and waits until all serve.
func (r *Rig) Lead(site string) {
	r.t.Helper()
	id := r.ID(site)
	lab.Eventually(r.t, site+" leads", func(ctx context.Context) error {
		leader, err := r.Leader(ctx)
		if err != nil || leader == site {
			return err
		}
		cl, err := r.Site(leader).Client()
		if err != nil {
			return err
		}
		defer cl.Close()
		_, err = cl.MoveLeader(ctx, id)
		return cmp.Or(err, fmt.Errorf("%s has led", leader))
	})
	r.Must(r.WaitServing(lab.Context(r.t)))
}

// AwaitLinks waits until each member has a Raft connection to each other one. After a heal, TCP's
// back-off leaves some cut for a while.
func (r *Rig) AwaitLinks() {
	r.t.Helper()
	for _, site := range r.Members() {
		lab.Eventually(r.t, "the links of "+site, func(ctx context.Context) error {
			tls, err := r.TLS().Client()
			if err != nil {
				return err
			}
			links, err := (&etcdapi.Dialer{ClientTLS: tls}).Links(ctx, r.Site(site).ClientURL)
			if err == nil && len(links.Active) < len(r.Members())-1 {
				time.Sleep(200 * time.Millisecond) // the metrics are costly
				err = fmt.Errorf("it has links to %x", links.Active)
			}
			return err
		})
	}
}

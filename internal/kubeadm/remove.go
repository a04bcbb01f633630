package kubeadm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"twok/internal/endpoints"
	"twok/internal/install"
	"twok/internal/kube"
	"twok/internal/kubeadm/change"
	"twok/internal/kubeadm/facts"
	"twok/internal/nodeloss"
	"twok/internal/nodeloss/steer"
	"twok/internal/redact"
	"twok/internal/ui"
)

// proxyStateDir is the StateDirectory of the proxy's unit.
const proxyStateDir = "/var/lib/twok-proxy"

// RemoveOptions say how a node's protection is removed.
type RemoveOptions struct {
	Force bool          // even if the cluster needs it now, or does not answer
	Wait  time.Duration // for each step
	Print io.Writer     // not nil: the plan goes there, and nothing is changed
	Log   io.Writer
}

// remover makes the plan of one Remove. Its steps have no undo: after an error the same command
// goes on from there, and Install goes back.
type remover struct {
	plan
	RemoveOptions
	*facts.Facts
	api       facts.API
	hasAPI    bool
	keepProxy string // who still needs it, or empty
}

// Remove takes back what Install did on this node, and what the watchers did because of it.
func Remove(ctx context.Context, o RemoveOptions) (Outcome, error) {
	unlock, err := change.Lock(ctx, o.Log)
	if err != nil {
		return Outcome{}, err
	}
	defer unlock()
	r, err := newRemover(ctx, o)
	if err != nil {
		return Outcome{}, err
	}
	defer r.api.Close()
	// After kubeadm reset there is no APIErr, because nothing is left to do in the cluster.
	r.planSteps(change.DecideRemoval(r.State.Endpoints, r.Node.HasFlag(), r.APIErr == nil))
	if r.APIErr != nil && r.State.Exists {
		const unfinished = "objects were not restored: run this again when the API is available"
		if len(r.steps) == 0 {
			return r.outcome(), ui.Hint(errors.New(r.APIErr.Error()), "the cluster's "+unfinished)
		}
		r.say("The cluster's %s.", unfinished)
	}
	r.sayWhatStays()
	if o.Print == nil {
		return r.outcome(), r.run(ctx, o.Log)
	}
	if err := r.check(ctx); err != nil {
		return r.outcome(), err
	}
	return r.outcome(), r.print(o.Print)
}

func (r *remover) planSteps(steps []change.RemovalStep) {
	parts := map[change.RemovalStep]func(){
		change.RemoveGuard:       r.planGuard,
		change.RemoveWatcher:     r.planWatcher,
		change.RemoveNotes:       r.planNotes,
		change.RestoreEtcdConfig: r.planEtcdConfig,
		change.RemovePublisher:   func() { r.planService(install.Endpoints()) },
		change.TakeFlagOut:       r.planRestart,
		change.ReleaseService:    r.planRelease,
		change.RestoreKubeProxy:  r.planKubeProxy,
		change.RestoreClients:    r.planClients,
		change.RemoveProxy:       r.planProxy,
		change.DeleteState:       r.planState,
	}
	for _, step := range steps {
		parts[step]()
	}
}

func newRemover(ctx context.Context, o RemoveOptions) (*remover, error) {
	f, a, err := facts.Gather(ctx)
	if errors.Is(err, facts.ErrNoNode) { // after kubeadm reset nothing needs the services any more
		o.Force = true
		s, err := facts.ReadState()
		return &remover{RemoveOptions: o, Facts: &facts.Facts{State: s}}, err
	}
	if err != nil {
		return nil, err
	}
	if f.APIErr != nil && !o.Force && len(f.State.Services) > 0 {
		return nil, ui.Hint(errors.New(f.APIErr.Error()), "without the API, kube-proxy cannot be moved "+
			"off the proxy; --yes removes twok from this node anyway, "+
			"and a member that is out of the cluster then cannot rejoin")
	}
	users, err := f.ProxyUsers(ctx, a)
	if err != nil && o.Force {
		fmt.Fprintln(o.Log, "warning: only running processes are checked for uses of the proxy:", err)
		users, err = facts.ProxyProcesses()
	}
	if err != nil {
		a.Close()
		return nil, ui.Hint(fmt.Errorf("find what uses the proxy: %w", err),
			"run this again, or pass --yes")
	}
	return &remover{RemoveOptions: o, Facts: f, api: a, hasAPI: f.APIErr == nil,
		keepProxy: ui.Printable(facts.ListNames(users)),
		plan:      plan{nodeName: f.Node.Name, role: f.Node.Role()}}, nil
}

// planService removes a service with its settings, if Install has brought it.
func (r *remover) planService(svc install.Service) {
	if !r.State.Owns(svc) {
		if svc.IsInstalled() {
			r.say("%s is kept because it was installed separately. To remove it, "+
				"run `twok service remove %s`.",
				svc.UnitName(), svc.Name)
		}
		return
	}
	o := install.RemoveOptions{Purge: true, Force: r.Force, Log: r.Log}
	s := step{
		what:  fmt.Sprintf("remove %s and its settings", svc.UnitName()),
		print: func(w io.Writer) error { return svc.PrintRemove(context.Background(), o, w) },
		do: func(ctx context.Context) error {
			if err := svc.Remove(ctx, o); err != nil {
				return err
			}
			return forgetService(r.State, svc)
		},
	}
	if svc.Name == install.Proxy().Name {
		s.print = nil // the installer refuses until the kubelet has left the proxy
	} else {
		s.check = func(ctx context.Context) error { return svc.PrintRemove(ctx, o, io.Discard) }
	}
	r.add(s)
}

// planGuard comes first, so that the pair is still as the check has seen it.
func (r *remover) planGuard() {
	if r.State.Owns(install.Agent()) && r.Agent.HasUnit && r.Voters < 2 && !r.IsSingle && !r.Force {
		r.add(step{what: "check that etcd has two voters", check: func(context.Context) error {
			return ui.Hint(errors.New("etcd does not have two voters now, so the pair needs its agents"),
				"wait until `twok status` shows both members; --yes is for a member that stays alone")
		}})
	}
	r.planService(install.Agent())
	r.planService(install.Leader())
}

// planWatcher also deletes the rules of one that was killed.
func (r *remover) planWatcher() {
	r.planService(install.KubeadmWatcher())
	if r.State.Applications && r.State.Owns(install.KubeadmWatcher()) {
		r.add(step{what: "delete the watcher's nftables table, if one remains",
			do: func(context.Context) error {
				if err := steer.RemoveRules(); err != nil {
					fmt.Fprintln(r.Log, "the table could not be deleted, but has no effect:", err)
				}
				return nil
			}})
	}
}

func (r *remover) planNotes() {
	own := r.Cluster.Own
	hasNotes := own != nil &&
		(own.Annotations[facts.ReportAnnotation] != "" || nodeloss.HasNotes(own))
	if !r.hasAPI || !hasNotes && !r.State.Applications {
		return
	}
	r.add(step{what: "delete twok's annotations from this Node, " +
		"and anything that no other watcher would clean up",
		do: func(ctx context.Context) error {
			return r.withAPI(ctx, "the Nodes",
				func(ctx context.Context, a facts.API, c facts.Cluster) error {
					if err := change.WriteReport(ctx, a, c.Own, nil); err != nil {
						return err
					}
					return nodeloss.Remove(ctx, a.Client, r.Node.Name, r.Node.IsControlPlane())
				})
		}})
}

func (r *remover) planRestart() {
	r.add(step{
		what:  "restart this apiserver without " + facts.ReconcilerFlag + "; " + apiserverRestartEffect,
		check: r.checkOtherAPIServer,
		do:    r.restartAPIServer,
	})
}

// planRelease gives the Service back to this apiserver. The other nodes' slices stay until the last
// publisher goes, because their apiservers do not fill the Service.
func (r *remover) planRelease() {
	if !r.Node.IsControlPlane() {
		return
	}
	r.add(step{
		what: "remove that flag from kubeadm-config, and delete the slices if this is the last publisher",
		do: func(ctx context.Context) error {
			if err := r.withAPI(ctx, "the Service default/kubernetes", r.releaseService); err != nil {
				return err
			}
			r.State.Endpoints = facts.EndpointsOff
			return change.SaveState(r.State)
		},
	})
}

// restartAPIServer waits for its turn, because Remove may run on all nodes at once.
func (r *remover) restartAPIServer(ctx context.Context) error {
	if !r.hasAPI {
		_, err := change.WriteFlag(false)
		return err
	}
	err := change.Await(ctx, r.Wait, r.Log, "the other apiservers", func() error {
		// The turn comes first, because the other apiserver may begin its restart until then.
		if err := change.TakeTurn(ctx, r.api, r.Node.Name); err != nil {
			return err
		}
		if err := r.checkOtherAPIServer(ctx); err != nil {
			return errors.Join(err, change.EndTurn(ctx, r.api, r.Node.Name))
		}
		return nil
	})
	if err != nil {
		return err
	}
	err = change.Await(ctx, r.Wait, r.Log, "another apiserver in the Service default/kubernetes",
		func() error { return r.deleteOwnSlice(ctx) })
	if err == nil {
		err = change.SetFlag(ctx, false, r.Wait, r.Log)
	}
	// This tries for a while, because the client's connection may have ended with the apiserver.
	ctx = context.WithoutCancel(ctx)
	return errors.Join(err, change.Await(ctx, 3*kube.RequestTimeout, io.Discard,
		"the API, to delete the Lease "+facts.TurnName,
		func() error { return change.EndTurn(ctx, r.api, r.Node.Name) }))
}

// deleteOwnSlice takes the pods off this apiserver before it restarts. A slice that stayed would
// be withdrawn, and kube-proxy may then take the address for unready in every slice.
func (r *remover) deleteOwnSlice(ctx context.Context) error {
	published, err := kube.List[kube.EndpointSlice](ctx, r.api.Client, facts.SlicesPath)
	if err != nil {
		return err
	}
	own := r.Node.APIServer.Flag("advertise-address")
	servesElsewhere := func(s kube.EndpointSlice) bool {
		return slices.ContainsFunc(s.Endpoints, func(e kube.Endpoint) bool {
			return e.IsReady() && !slices.Contains(e.Addresses, own)
		})
	}
	switch {
	case slices.ContainsFunc(published, servesElsewhere):
		return r.api.Delete(ctx, facts.SlicesBase+"/kubernetes-"+r.Node.Name, kube.DeleteOptions{})
	case r.Force:
		return nil // the slice is all that pods have when the apiserver is back
	}
	return errors.New("it has no other ready endpoint")
}

func (r *remover) checkOtherAPIServer(ctx context.Context) error {
	if r.Force {
		return nil
	}
	servers, err := facts.ReadAPIServers(ctx, r.api, r.Node)
	if err != nil {
		return err
	}
	for _, s := range servers {
		if s.String() != r.Node.APIServerAddress() && facts.APIServerAt(s.String()).Ready(ctx) == nil {
			return nil
		}
	}
	return ui.Hint(errors.New("this apiserver has to restart, and no other one is ready"),
		"wait for another one; "+
			"with `twok kubeadm remove --yes` the API is unavailable for about half a minute")
}

// withAPI repeats a call with a fresh view of the cluster until it succeeds. An apiserver may be
// restarting, here or on a node where Remove runs at the same time.
func (r *remover) withAPI(ctx context.Context, what string,
	call func(context.Context, facts.API, facts.Cluster) error) error {
	return change.Await(ctx, r.Wait, r.Log, what, func() error {
		a, err := facts.Connect(ctx, r.Node)
		if err != nil {
			return err
		}
		defer a.Close()
		c, err := facts.ReadCluster(ctx, a, r.Node)
		if err != nil {
			return err
		}
		return call(ctx, a, c)
	})
}

func (r *remover) releaseService(ctx context.Context, a facts.API, c facts.Cluster) error {
	running := c.Names(func(n facts.ClusterNode) bool {
		return n.Ready && n.Report.Endpoints != facts.EndpointsOff
	})
	// A run that was killed may have left its turn.
	err := errors.Join(change.EndTurn(ctx, a, r.Node.Name),
		change.WriteClusterFlag(ctx, a, c.KubeadmConfig, false))
	if err != nil || len(running) > 0 {
		return err
	}
	cfg := endpoints.Defaults()
	cfg.Node = r.Node.Name
	cfg.Kubeconfig = facts.AdminKubeconfig
	cfg.Server = "https://" + r.Node.APIServerAddress()
	_, err = endpoints.Remove(ctx, cfg, func(text string) { fmt.Fprintln(r.Log, text) })
	if err != nil {
		return err
	}
	return change.SetTrafficDistribution(ctx, a, false)
}

func (r *remover) planKubeProxy() {
	config := r.Cluster.KubeProxy
	switch {
	case config == nil, config.Former == nil && !r.State.Exists:
		return
	case config.Server.IsProxy() && config.Former == nil:
		r.keepProxy = "the ConfigMap kube-proxy"
		return
	}
	r.add(step{
		what: "point kube-proxy to its previous server, and restart it; Services keep working",
		do: func(ctx context.Context) error {
			var to facts.Server
			err := r.withAPI(ctx, "a control-plane node to restore the ConfigMap kube-proxy",
				func(ctx context.Context, a facts.API, c facts.Cluster) error {
					if c.KubeProxy == nil {
						return nil
					}
					to = c.KubeProxy.Server
					if c.KubeProxy.Former == nil {
						return nil
					}
					_, err := change.StepKubeProxy(ctx, a, c) // which does nothing on a worker
					return errors.Join(errors.New("it still contains twok's change"), err)
				})
			if err != nil {
				return err
			}
			return change.MoveKubeProxy(ctx, r.api, r.Node.Name, to, r.Wait, r.Log)
		},
	})
}

func (r *remover) planClients() {
	for _, c := range r.Clients {
		former, changed := r.State.Kubeconfigs[c.Kubeconfig]
		switch {
		case !changed && c.Server.IsProxy():
			r.keepProxy = c.Kubeconfig
			continue
		case !changed, !c.Server.IsProxy() && c.Route != facts.ThroughProxy:
			continue
		case !c.Server.IsProxy(): // an earlier run was interrupted before the restart
			former = c.Server
		}
		r.add(step{
			what: fmt.Sprintf("point %s to %s again, and restart %s; %s",
				c.Kubeconfig, former.URL, c.Program, restartEffect(c.Client)),
			check: func(ctx context.Context) error {
				if err := facts.Through(c.Kubeconfig, former).Ready(ctx); err != nil && !r.Force {
					return ui.Hint(fmt.Errorf("%s could not reach the API at %s: %w", c.Program, former.URL, err),
						"bring that server back, or pass --yes")
				}
				return nil
			},
			do: func(ctx context.Context) error {
				if !r.Force && c.RunsHere() {
					return moveClient(ctx, c.Client, former, r.Wait, r.Log)
				}
				_, err := restartClient(ctx, c.Client, former, r.Log) // there may be no connection to wait for
				return err
			},
		})
	}
}

func (r *remover) keepsProxy() bool { return r.keepProxy != "" && r.State.Owns(install.Proxy()) }

func (r *remover) planProxy() {
	if r.keepsProxy() {
		r.keptProxy = true
		r.say("%s is kept, because it is used by %s. Point that to another address, "+
			"and run this command again.", install.Proxy().UnitName(), r.keepProxy)
		return
	}
	r.planService(install.Proxy())
	if r.State.Owns(install.Proxy()) {
		r.add(step{what: "delete " + proxyStateDir,
			do: func(context.Context) error { return os.RemoveAll(proxyStateDir) }})
	}
}

func (r *remover) planState() {
	if _, err := os.Stat(facts.StateDir); errors.Is(err, fs.ErrNotExist) || r.keepsProxy() {
		return
	}
	r.add(step{what: "delete " + facts.StateDir, do: func(context.Context) error {
		if err := os.RemoveAll(facts.StateDir); err != nil {
			return err
		}
		err := os.Remove(filepath.Dir(install.AgentSettingsFile))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTEMPTY) {
			return nil
		}
		return err
	}})
}

func (r *remover) sayWhatStays() {
	for _, svc := range []install.Service{install.Proxy(), install.Agent(), install.Leader()} {
		if r.Node.InPod[svc.Name] {
			r.say("The %s stays in its static pod: docs/pods.md#a-static-pod explains how to remove it.",
				svc.Name)
		}
	}
	if r.Node.Name == "" {
		r.say("Before this machine joins again without twok, delete its old Node: kubectl delete node.")
	}
	if r.Node.HasFlag() && r.State.Endpoints == facts.EndpointsOff && !r.Publisher.IsPresent() {
		r.say("%s stays in %s. Without a publisher no pod uses this apiserver, so delete that line.",
			facts.ReconcilerFlag, r.Node.APIServer.Path)
	}
	if r.Publisher.InPod {
		r.say("The DaemonSet twok-endpoints stays. To remove it, see docs/endpoints.md#turn-it-off.")
	}
	if r.State.Owns(install.Agent()) && r.Node.Etcd != nil {
		r.say("The following remain and are harmless: twok's keys in etcd and in the arbiter, "+
			"and its files and old WALs in %s. docs/install.md#removal explains how to delete them.",
			r.Node.Etcd.DataDir)
		r.say("To reinstall, provide the join token or the arbiter's files again, " +
			"and the same --arbiter.")
		if url, err := install.Agent().Setting("arbiter"); err == nil && url != "" {
			r.say("The arbiter's URL is %s.", ui.Printable(redact.URLs(url)))
		}
	}
	others := r.Cluster.Names(
		func(n facts.ClusterNode) bool { return n.HasProxy && n.Name != r.Node.Name })
	if len(others) > 0 {
		r.say("Run the same command on %s.", facts.ListNames(others))
	}
	isMember := func(name string) bool { return slices.Contains(r.Cluster.ControlPlane(), name) }
	if r.State.Owns(install.Agent()) && slices.ContainsFunc(others, isMember) {
		r.say("Until then, a takeover by the other member would leave this one out of the cluster.")
	}
	r.say("The package remains installed.")
}

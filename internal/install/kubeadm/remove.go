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
	"twok/internal/install/kubeadm/nodeloss"
	"twok/internal/install/kubeadm/steer"
	"twok/internal/kube"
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
	*facts
	api       api
	hasAPI    bool
	keepProxy string // who still needs it, or empty
}

// Remove takes back what Install did on this node, and what the watchers did because of it.
func Remove(ctx context.Context, o RemoveOptions) (Outcome, error) {
	unlock, err := lock(ctx, o.Log)
	if err != nil {
		return Outcome{}, err
	}
	defer unlock()
	r, err := newRemover(ctx, o)
	if err != nil {
		return Outcome{}, err
	}
	defer r.api.close()
	// After kubeadm reset there is no apiErr, because nothing is left to do in the cluster.
	r.planSteps(decideRemoval(r.state.Endpoints, r.node.hasFlag(), r.apiErr == nil))
	if r.apiErr != nil && r.state.exists {
		const unfinished = "objects are not restored: run this again when the API answers"
		if len(r.steps) == 0 {
			return r.outcome(), ui.Hint(errors.New(r.apiErr.Error()), "the cluster's "+unfinished)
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

func (r *remover) planSteps(steps []removalStep) {
	parts := map[removalStep]func(){
		removeGuard: r.planGuard, removeWatcher: r.planWatcher, removeNotes: r.planNotes,
		removePublisher: func() { r.planService(install.Endpoints()) },
		takeFlagOut:     r.planRestart, releaseService: r.planRelease, restoreKubeProxy: r.planKubeProxy,
		restoreClients: r.planClients, removeProxy: r.planProxy, deleteState: r.planState,
	}
	for _, step := range steps {
		parts[step]()
	}
}

func newRemover(ctx context.Context, o RemoveOptions) (*remover, error) {
	f, a, err := gather(ctx)
	if errors.Is(err, errNoNode) { // after kubeadm reset nothing needs the services any more
		o.Force = true
		s, err := readState()
		return &remover{RemoveOptions: o, facts: &facts{state: s}}, err
	}
	if err != nil {
		return nil, err
	}
	if f.apiErr != nil && !o.Force && len(f.state.Services) > 0 {
		return nil, ui.Hint(errors.New(f.apiErr.Error()), "without the API, kube-proxy cannot be "+
			"taken off the proxy; --yes removes twok from this node anyway, and a member that is out "+
			"then cannot rejoin")
	}
	return &remover{RemoveOptions: o, facts: f, api: a, hasAPI: f.apiErr == nil,
		plan: plan{nodeName: f.node.name, role: f.node.role()}}, nil
}

// planService removes a service with its settings, if Install has brought it.
func (r *remover) planService(svc install.Service) {
	if !r.state.owns(svc) {
		if svc.IsInstalled() {
			r.say("%s stays, because it was there before: `twok service remove %s`.",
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
			return r.state.forget(svc)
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
	if r.state.owns(install.Agent()) && r.agent.hasUnit && r.voters < 2 && !r.Force {
		r.add(step{what: "find two voters", check: func(context.Context) error {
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
	if r.state.Applications && r.state.owns(install.KubeadmWatcher()) {
		r.add(step{what: "delete the watcher's table of nftables, if it has left one",
			do: func(context.Context) error {
				if err := steer.RemoveRules(); err != nil {
					fmt.Fprintln(r.Log, "it has no effect any more:", err)
				}
				return nil
			}})
	}
}

func (r *remover) planNotes() {
	own := r.cluster.own
	hasNotes := own.Meta.Annotations[reportAnnotation] != "" || nodeloss.HasNotes(own)
	if !r.hasAPI || !hasNotes && !r.state.Applications {
		return
	}
	r.add(step{what: "delete twok's annotations of this Node, and what no watcher would remove",
		do: func(ctx context.Context) error {
			return r.withAPI(ctx, "the Nodes", func(ctx context.Context, a api, c cluster) error {
				if err := writeReport(ctx, a, c.own, nil); err != nil {
					return err
				}
				return nodeloss.Remove(ctx, a.Client, r.node.name, r.node.isControlPlane())
			})
		}})
}

func (r *remover) planRestart() {
	r.add(step{
		what:  "restart this apiserver without " + reconcilerFlag + "; " + apiserverRestartEffect,
		check: r.checkOtherAPIServer,
		do:    r.restartAPIServer,
	})
}

// planRelease gives the Service back to this apiserver. The other nodes' slices stay until the last
// publisher goes, because their apiservers do not fill the Service.
func (r *remover) planRelease() {
	if !r.node.isControlPlane() {
		return
	}
	r.add(step{
		what: "take that flag out of kubeadm-config, and after the last publisher delete the slices",
		do: func(ctx context.Context) error {
			if err := r.withAPI(ctx, "the Service default/kubernetes", r.releaseService); err != nil {
				return err
			}
			r.state.Endpoints = endpointsOff
			return r.state.save()
		},
	})
}

// restartAPIServer waits for its turn, because Remove may run on all nodes at once.
func (r *remover) restartAPIServer(ctx context.Context) error {
	if !r.hasAPI {
		_, err := writeFlag(false)
		return err
	}
	err := await(ctx, r.Wait, r.Log, "the other apiservers", func() error {
		// The turn comes first, because the other apiserver may begin its restart until then.
		if err := takeTurn(ctx, r.api, r.node.name); err != nil {
			return err
		}
		if err := r.checkOtherAPIServer(ctx); err != nil {
			return errors.Join(err, endTurn(ctx, r.api, r.node.name))
		}
		return nil
	})
	if err != nil {
		return err
	}
	err = await(ctx, r.Wait, r.Log, "another apiserver in the Service default/kubernetes",
		func() error { return r.deleteOwnSlice(ctx) })
	if err == nil {
		err = setFlag(ctx, false, r.Wait, r.Log)
	}
	// This tries for a while, because the client's connection may have ended with the apiserver.
	ctx = context.WithoutCancel(ctx)
	return errors.Join(err, await(ctx, 3*kube.RequestTimeout, io.Discard,
		"the API, to delete the Lease "+turnName,
		func() error { return endTurn(ctx, r.api, r.node.name) }))
}

// deleteOwnSlice takes the pods off this apiserver before it restarts. A slice that stayed would
// be withdrawn, and kube-proxy may then take the address for unready in every slice.
func (r *remover) deleteOwnSlice(ctx context.Context) error {
	published, err := kube.List[kube.EndpointSlice](ctx, r.api.Client, slicesPath)
	if err != nil {
		return err
	}
	own := r.node.apiserver.flag("advertise-address")
	servesElsewhere := func(s kube.EndpointSlice) bool {
		return slices.ContainsFunc(s.Endpoints, func(e kube.Endpoint) bool {
			return e.IsReady() && !slices.Contains(e.Addresses, own)
		})
	}
	switch {
	case slices.ContainsFunc(published, servesElsewhere):
		return r.api.Delete(ctx, slicesBase+"/kubernetes-"+r.node.name, kube.DeleteOptions{})
	case r.Force:
		return nil // the slice is all that pods have when the apiserver is back
	}
	return errors.New("it has no other ready endpoint")
}

func (r *remover) checkOtherAPIServer(ctx context.Context) error {
	if r.Force {
		return nil
	}
	servers, err := readAPIServers(ctx, r.api, r.node)
	if err != nil {
		return err
	}
	for _, s := range servers {
		if s.String() != r.node.apiserverAddress() && apiserverAt(s.String()).ready(ctx) == nil {
			return nil
		}
	}
	return ui.Hint(errors.New("this apiserver has to restart, and no other one is ready"),
		"wait for another one; with `twok kubeadm remove --yes` the API is away for about half a minute")
}

// withAPI repeats a call with a fresh view of the cluster until it succeeds. An apiserver may be
// restarting, here or on a node where Remove runs at the same time.
func (r *remover) withAPI(ctx context.Context, what string,
	call func(context.Context, api, cluster) error) error {
	return await(ctx, r.Wait, r.Log, what, func() error {
		a, err := connect(ctx, r.node)
		if err != nil {
			return err
		}
		defer a.close()
		c, err := readCluster(ctx, a, r.node)
		if err != nil {
			return err
		}
		return call(ctx, a, c)
	})
}

func (r *remover) releaseService(ctx context.Context, a api, c cluster) error {
	running := c.names(func(n clusterNode) bool {
		return n.ready && n.report.Endpoints != endpointsOff
	})
	// A run that was killed may have left its turn.
	err := errors.Join(endTurn(ctx, a, r.node.name), writeClusterFlag(ctx, a, c.kubeadmConfig, false))
	if err != nil || len(running) > 0 {
		return err
	}
	cfg := endpoints.Defaults()
	cfg.Node = r.node.name
	cfg.Kubeconfig = adminKubeconfig
	cfg.Server = "https://" + r.node.apiserverAddress()
	_, err = endpoints.Remove(ctx, cfg, func(text string) { fmt.Fprintln(r.Log, text) })
	if err != nil {
		return err
	}
	return setTrafficDistribution(ctx, a, false)
}

func (r *remover) planKubeProxy() {
	config := r.cluster.kubeProxy
	switch {
	case config == nil, config.former == nil && !r.state.exists:
		return
	case config.server.isProxy() && config.former == nil:
		r.keepProxy = "the ConfigMap kube-proxy"
		return
	}
	r.add(step{
		what: "give kube-proxy its former server, and restart it; Services keep working",
		do: func(ctx context.Context) error {
			var to server
			err := r.withAPI(ctx, "a control-plane node to restore the ConfigMap kube-proxy",
				func(ctx context.Context, a api, c cluster) error {
					if c.kubeProxy == nil {
						return nil
					}
					to = c.kubeProxy.server
					if c.kubeProxy.former == nil {
						return nil
					}
					_, err := stepKubeProxy(ctx, a, c) // which does nothing on a worker
					return errors.Join(errors.New("it is still as twok has changed it"), err)
				})
			if err != nil {
				return err
			}
			return moveKubeProxy(ctx, r.api, r.node.name, to, r.Wait, r.Log)
		},
	})
}

func (r *remover) planClients() {
	for _, c := range r.clients {
		former, changed := r.state.Kubeconfigs[c.kubeconfig]
		switch {
		case !changed && c.server.isProxy():
			r.keepProxy = c.kubeconfig
			continue
		case !changed, !c.server.isProxy() && c.route != throughProxy:
			continue
		case !c.server.isProxy(): // an earlier run was interrupted before the restart
			former = c.server
		}
		r.add(step{
			what: fmt.Sprintf("let %s name %s again, and restart %s; %s",
				c.kubeconfig, former.URL, c.program, c.restartEffect()),
			check: func(ctx context.Context) error {
				if err := through(c.kubeconfig, former).ready(ctx); err != nil && !r.Force {
					return ui.Hint(fmt.Errorf("%s would have no API at %s: %w", c.program, former.URL, err),
						"bring that server back, or give --yes")
				}
				return nil
			},
			do: func(ctx context.Context) error {
				if !r.Force && c.runsHere() {
					return c.move(ctx, former, r.Wait, r.Log)
				}
				_, err := c.restart(ctx, former, r.Log) // there may be no connection to wait for
				return err
			},
		})
	}
}

func (r *remover) planProxy() {
	if r.keepProxy != "" && r.state.owns(install.Proxy()) {
		r.say("%s stays, because a person has let %s name it.", install.Proxy().UnitName(), r.keepProxy)
		return
	}
	r.planService(install.Proxy())
	if r.state.owns(install.Proxy()) {
		r.add(step{what: "delete " + proxyStateDir,
			do: func(context.Context) error { return os.RemoveAll(proxyStateDir) }})
	}
}

func (r *remover) planState() {
	if _, err := os.Stat(stateDir); errors.Is(err, fs.ErrNotExist) {
		return
	}
	r.add(step{what: "delete " + stateDir, do: func(context.Context) error {
		if err := os.RemoveAll(stateDir); err != nil {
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
		if r.node.inPod[svc.Name] {
			r.say("The %s stays in its static pod: docs/static-pod.md says how to remove it.", svc.Name)
		}
	}
	if r.node.name == "" {
		r.say("Before this machine joins again without twok, delete its old Node: kubectl delete node.")
	}
	if r.node.hasFlag() && r.state.Endpoints == endpointsOff && !r.publisher.isPresent() {
		r.say("%s stays in %s. Without a publisher no pod uses this apiserver, so delete that line.",
			reconcilerFlag, r.node.apiserver.path)
	}
	if r.publisher.inPod {
		r.say("The DaemonSet twok-endpoints stays: docs/endpoints.md says how to remove it.")
	}
	if r.state.owns(install.Agent()) && r.node.etcd != nil {
		r.say("These stay, and do no harm: twok's keys in etcd and in the arbiter, and its files and "+
			"old WALs in %s. docs/install.md#removal says how to delete them.",
			r.node.etcd.dataDir)
		r.say("To install again, give the join token or the arbiter's files once more, " +
			"and the same --arbiter.")
		if url, err := install.Agent().Setting("arbiter"); err == nil && url != "" {
			r.say("That is %s.", ui.Printable(redact.URLs(url)))
		}
	}
	others := r.cluster.names(func(n clusterNode) bool { return n.hasProxy && n.name != r.node.name })
	if len(others) > 0 {
		r.say("Run the same command on %s.", listNames(others))
	}
	isMember := func(name string) bool { return slices.Contains(r.cluster.controlPlane(), name) }
	if r.state.owns(install.Agent()) && slices.ContainsFunc(others, isMember) {
		r.say("Until then, a takeover at the other member would leave this one out.")
	}
	r.say("The package stays.")
}

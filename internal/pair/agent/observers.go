package agent

import (
	"context"
	"io"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	etcdapi "twok/internal/etcd/api"
	etcdprocess "twok/internal/etcd/process"
	"twok/internal/pair/failover"
	"twok/internal/pair/liveappend"
	"twok/internal/pair/observe"
	"twok/internal/pair/preflight"
	"twok/rejoin"
	"twok/walsurgery"
)

// This file is all that package observe is handed. Nothing here may let it change etcd or the
// record.

// newObservers makes the poller and the inspector, once the state file is loaded. The caller sees
// to it that a.local is closed.
func (a *Agent) newObservers() (err error) {
	a.local, err = a.cfg().Dialer.Client(a.cfg().ClientURL)
	if err != nil {
		return err
	}
	a.poller = observe.NewPoller(a.observerConfig(), a.stateFile, a.dataIsBlank)
	a.inspector = observe.NewInspector(a.poller, observe.Agent{
		View: a.view, Record: a.search.record.Load, Raft: a.raft, SharedHost: a.sharedHost,
		TryMessages: a.tryMessages, TryRejoin: a.tryRejoinTo, OnFacts: a.updateFactMetrics,
		OnRehearsal: func(err error) { a.failures.note(failover.ReadData, err) },
	})
	return nil
}

// runPoller polls until ctx ends, and then closes a.local.
func (a *Agent) runPoller(ctx context.Context) {
	a.poller.Run(ctx)
	if err := a.local.Close(); err != nil && ctx.Err() == nil {
		a.log.Debug("failed to close the local client", zap.Error(err))
	}
}

func (a *Agent) observerConfig() observe.Config {
	cfg := a.readOnlyConfig()
	cfg.Local = clientView{a.local}
	return cfg
}

// readOnlyConfig has no client of the local etcd, because an executor needs no running one.
func (x *executor) readOnlyConfig() observe.Config {
	c := x.cfg()
	_, supervises := c.Etcd.(etcdprocess.Commander)
	view := observe.Config{
		AgentSettings: preflight.AgentSettings{DataDir: c.DataDir, HealthListen: c.HealthListen,
			ClientURL: c.ClientURL, PeerURL: c.PeerURL,
			ClaimAfter: c.ClaimAfter, Election: c.Election, Live: c.Live, Weight: c.Weight,
			Inherited: c.Inherited, Warnings: c.Warnings, SharedVariables: c.SharedVariables},
		Mode: c.Mode, Tick: c.Tick, ArbiterName: c.ArbiterName,
		Etcd: c.Etcd, Dialer: readOnlyDialer(c.Dialer), Arbiter: c.Arbiter,
		Progress: c.Progress, Logger: x.log, Supervises: supervises,
	}
	if r, ok := c.Arbiter.(interface{ Reach(context.Context) error }); ok {
		view.ReachArbiter = r.Reach
	}
	return view
}

func readOnlyDialer(d *etcdapi.Dialer) observe.Dialer {
	return observe.Dialer{
		Ports: d, ClientTLS: d.ClientTLS, PeerTLS: d.PeerTLS,
		ClientRoots: d.ClientRoots, PeerRoots: d.PeerRoots, LoginIsUntried: d.Login.IsUntried,
		Client: func(url string) (observe.Client, io.Closer, error) {
			c, err := d.Client(url)
			return clientView{c}, c, err
		},
	}
}

// clientView is an observe.Client. etcd's own Status would dial anew at each call.
type clientView struct{ *clientv3.Client }

func (c clientView) Status(ctx context.Context) (*pb.StatusResponse, error) {
	return etcdapi.Status(ctx, c.Client)
}

func (x *executor) raft() observe.RaftReader {
	return observe.RaftReader{Config: x.readOnlyConfig(), StateFile: x.stateFile,
		Locked: x.locked.Load, Reading: &x.raftChecks}
}

func (a *Agent) view() observe.View {
	st := a.status.Load()
	return observe.View{Phase: st.facts.phase, Whole: st.Whole, Generation: st.Generation,
		Record: st.record, Standing: st.standing, Locked: a.locked.Load()}
}

func (a *Agent) tryMessages(ctx context.Context, owner walsurgery.Metadata) error {
	return liveappend.Sender{Dialer: a.cfg().Dialer, PeerURL: a.cfg().PeerURL, Owner: owner}.Probe(ctx)
}

func (a *Agent) tryRejoinTo(ctx context.Context, self, cluster uint64, other etcdapi.Member) error {
	s := &rejoin.Survivor{Dialer: a.cfg().Dialer, Self: self,
		ClientURLs: other.ClientURLs, PeerURLs: other.PeerURLs}
	return a.tryCallsTo(ctx, s, cluster)
}

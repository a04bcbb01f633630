package kubeadm

import (
	"context"
	"errors"

	etcdprocess "twok/internal/etcd/process"
	"twok/internal/kubeadm/change"
	"twok/internal/kubeadm/facts"
	"twok/internal/ui"
)

// This file keeps the etcd of a pair from founding a cluster on an empty disk. A kubelet asks
// nobody before it starts etcd, so the agent could only stop such a cluster after its first writes.

func (in *installer) planJoinOnly(context.Context) error {
	etcd := in.Node.Etcd
	hasAgent := in.storesAgent || in.Facts.Agent.HasUnit && in.Voters <= 2
	if etcd == nil || etcd.OnHost || in.Facts.Agent.InPod || !hasAgent {
		return nil
	}
	config := in.Cluster.KubeadmConfig
	if config.Name != "" && !change.ConfigNamesState(config) && !etcd.HasStateVariable {
		in.add(step{final: true, what: "add etcd's " + facts.JoinOnlyFlag +
			" to kubeadm-config, for the next upgrade; nothing is restarted",
			do: func(ctx context.Context) error {
				in.State.JoinOnly = true
				if err := change.SaveState(in.State); err != nil {
					return err
				}
				return change.WriteClusterJoinOnly(ctx, in.api, true)
			}})
	}
	switch {
	case etcd.Founds && in.RestartEtcd:
		in.add(step{final: true, check: in.mayRestartEtcd, do: in.restartEtcd,
			what: "restart etcd with " + facts.JoinOnlyFlag +
				"; writes wait until it is back, or until the other member has taken over"})
	case etcd.Founds:
		in.say("etcd gets %s at this node's next boot, so that an empty disk founds no cluster. "+
			"To set it now, pass --restart-etcd.", facts.JoinOnlyFlag)
	}
	return nil
}

// mayRestartEtcd spares a lone survivor, whose etcd starts again only while the arbiter responds.
func (in *installer) mayRestartEtcd(context.Context) error {
	if agent := in.Facts.Agent; agent.HasUnit && agent.Problem != "" && !in.IsSingle {
		return ui.Hint(errors.New("etcd is not restarted while its agent is not armed: "+agent.Problem),
			"wait until `twok kubeadm check` passes, or leave out --restart-etcd")
	}
	return change.TryJoinOnly(facts.EtcdManifest)
}

// restartEtcd returns when the member votes again, so that the other node can be next.
func (in *installer) restartEtcd(ctx context.Context) error {
	if _, err := change.WriteJoinOnly(facts.EtcdManifest); err != nil {
		return err
	}
	return change.Await(ctx, in.Wait, in.Log, "etcd to restart", func() error {
		running, err := etcdprocess.FindLocal(ctx, in.Node.Etcd.DataDir)
		if err != nil {
			return err
		}
		if !running.Flags.Joins {
			return errors.New("no etcd is running with the new manifest")
		}
		return in.Node.Etcd.Votes(ctx)
	})
}

// planEtcdConfig leaves the manifest as it is. The flag does no harm there, and a restart would let
// the other member take over just when this one loses the agent that could bring it back.
func (r *remover) planEtcdConfig() {
	if !r.State.JoinOnly {
		return
	}
	r.add(step{what: "remove etcd's " + facts.JoinOnlyFlag + " from kubeadm-config; " +
		"a manifest that has it keeps it until the next upgrade",
		do: func(ctx context.Context) error {
			err := r.withAPI(ctx, "the ConfigMap kubeadm-config",
				func(ctx context.Context, a facts.API, _ facts.Cluster) error {
					return change.WriteClusterJoinOnly(ctx, a, false)
				})
			if err != nil {
				return err
			}
			r.State.JoinOnly = false
			return change.SaveState(r.State)
		}})
}

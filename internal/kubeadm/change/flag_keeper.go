package change

import (
	"context"
	"errors"
	"time"

	"go.uber.org/zap"
	"k8s.io/utils/ptr"

	"twok/internal/kubeadm/facts"
)

// flagViewOf is given when the apiserver was last settled, or could not be.
func flagViewOf(f *facts.Facts, settledAt, now time.Time) flagView {
	c := f.Cluster
	v := flagView{phase: f.State.Endpoints, inManifest: f.Node.HasFlag(), settled: f.IsSettled(),
		unsettledFor: now.Sub(settledAt), hasAPI: f.APIErr == nil}
	if !v.hasAPI {
		return v
	}
	v.inConfig = configHasFlag(c.KubeadmConfig)
	// An apiserver before 1.31 drops the field, and keeps the annotation.
	v.distributed = ptr.Deref(c.Service.Spec.TrafficDistribution, "") != "" ||
		c.Service.Annotations[distributionAnnotation] != ""
	v.reported = facts.SummaryOf(c.Own).Report.Endpoints
	v.waitsFor = facts.FlagWaitsFor(c, f.Node.Name)
	v.turn = turnOf(c.Turn, f.Node.Name, now)
	v.holdsTurn = c.Turn != nil && c.Turn.Spec.Holder == f.Node.Name
	return v
}

// FlagKeeper takes a watcher's steps towards an apiserver with ReconcilerFlag.
type FlagKeeper struct {
	Log *zap.Logger

	settledAt time.Time // see flagView
}

// Step takes the next step, and says whether the next round should come soon.
func (k *FlagKeeper) Step(ctx context.Context, a facts.API, f *facts.Facts) (soon bool, err error) {
	if !f.Node.IsControlPlane() {
		return false, nil
	}
	if f.IsSettled() || f.EtcdErr != nil || f.MemberIsOut || k.settledAt.IsZero() {
		k.settledAt = time.Now()
	}
	v := flagViewOf(f, k.settledAt, time.Now())
	step := decideFlag(v)
	switch step {
	case keepFlag:
		return v.holdsTurn, nil
	case createTheTurn:
		err = createTurn(ctx, a, f.Node.Name)
	case deleteTheTurn:
		err = deleteTurn(ctx, a, f.Cluster.Turn)
	case addToConfig, removeFromConfig:
		err = WriteClusterFlag(ctx, a, f.Cluster.KubeadmConfig, step == addToConfig)
	case distribute:
		err = SetTrafficDistribution(ctx, a, true)
	case addToManifest:
		k.Log.Info("restarting the apiserver with " + facts.ReconcilerFlag)
		if _, err = WriteFlag(true); err != nil {
			// Otherwise this node would keep the turn, and kubeadm-config the flag.
			f.State.Endpoints = facts.EndpointsFailed
			err = errors.Join(err, SaveState(f.State))
		}
	case removeFromManifest:
		k.Log.Warn("the apiserver did not come up with " + facts.ReconcilerFlag +
			", so the change is being rolled back")
		_, err = WriteFlag(false)
	case saveOn:
		f.State.Endpoints = facts.EndpointsOn
		err = SaveState(f.State)
	case saveFailed:
		f.State.Endpoints = facts.EndpointsFailed
		err = SaveState(f.State)
	}
	return err == nil, err
}

package kubeadm

import (
	"context"
	"errors"
	"time"
)

// flagViewOf is given when the apiserver was last settled, or could not be.
func flagViewOf(f *facts, settledAt, now time.Time) flagView {
	c := f.cluster
	v := flagView{phase: f.state.Endpoints, inManifest: f.node.hasFlag(), settled: f.isSettled(),
		unsettledFor: now.Sub(settledAt), hasAPI: f.apiErr == nil}
	if !v.hasAPI {
		return v
	}
	v.inConfig = configHasFlag(c.kubeadmConfig)
	// An apiserver before 1.31 drops the field, and keeps the annotation.
	v.distributed = c.service.Spec.TrafficDistribution != "" ||
		c.service.Meta.Annotations[distributionAnnotation] != ""
	v.reported = summaryOf(c.own).report.Endpoints
	v.waitsFor = flagWaitsFor(c, f.node.name)
	v.turn = turnOf(c.turn, f.node.name, now)
	v.holdsTurn = c.turn != nil && c.turn.Spec.Holder == f.node.name
	return v
}

// isSettled says whether the apiserver runs as its manifest says, and is ready.
func (f *facts) isSettled() bool {
	return f.apiserverErr == nil && f.apiserver.pid != 0 && f.apiserver.hasFlag() == f.node.hasFlag()
}

// stepFlag takes the next step, and says whether the next round should come soon.
func (w *Watcher) stepFlag(ctx context.Context, a api, f *facts) (soon bool, err error) {
	if !f.node.isControlPlane() {
		return false, nil
	}
	if f.isSettled() || f.etcdErr != nil || f.memberIsOut || w.settledAt.IsZero() {
		w.settledAt = time.Now()
	}
	v := flagViewOf(f, w.settledAt, time.Now())
	step := decideFlag(v)
	switch step {
	case keepFlag:
		return v.holdsTurn, nil
	case createTheTurn:
		err = createTurn(ctx, a, f.node.name)
	case deleteTheTurn:
		err = deleteTurn(ctx, a, f.cluster.turn)
	case addToConfig, removeFromConfig:
		err = writeClusterFlag(ctx, a, f.cluster.kubeadmConfig, step == addToConfig)
	case distribute:
		err = setTrafficDistribution(ctx, a, true)
	case addToManifest:
		w.log.Info("restarting the apiserver with " + reconcilerFlag)
		if _, err = writeFlag(true); err != nil {
			// Otherwise this node would keep the turn, and kubeadm-config the flag.
			f.state.Endpoints = endpointsFailed
			err = errors.Join(err, f.state.save())
		}
	case removeFromManifest:
		w.log.Warn("the apiserver has not come up with " + reconcilerFlag + ", which is taken back")
		_, err = writeFlag(false)
	case saveOn:
		f.state.Endpoints = endpointsOn
		err = f.state.save()
	case saveFailed:
		f.state.Endpoints = endpointsFailed
		err = f.state.save()
	}
	return err == nil, err
}

package change

import (
	"slices"
	"time"

	"twok/internal/kubeadm/facts"
)

// This file decides the steps by which an apiserver gets ReconcilerFlag, and loses it again. Each
// follows from what is stored, so the watcher may die, and the node reboot, between any two.

// flagView is what a control-plane node knows of the flag.
type flagView struct {
	phase      facts.EndpointsPhase // in the state file
	inManifest bool
	// settled says that the apiserver runs as its manifest says, and is ready. unsettledFor is how
	// long this watcher has seen that it does not, although its etcd works.
	settled      bool
	unsettledFor time.Duration

	hasAPI bool // else the rest is not known
	// inConfig is about kubeadm-config. It is read before the reports, and written on condition of
	// its version. So nobody sets it on the strength of a report that a failure has outdated.
	inConfig    bool
	distributed bool                 // the Service has a trafficDistribution
	reported    facts.EndpointsPhase // in this node's report
	waitsFor    string               // see FlagWaitsFor
	turn        turn
	holdsTurn   bool // also one that is over
}

type flagStep int

const (
	keepFlag flagStep = iota
	createTheTurn
	deleteTheTurn
	addToConfig
	removeFromConfig
	distribute
	addToManifest
	removeFromManifest
	saveOn
	saveFailed
)

func decideFlag(v flagView) flagStep {
	switch {
	case v.phase == facts.EndpointsOff:
		return keepFlag
	case v.phase != facts.EndpointsOn && v.inManifest:
		return v.followRestart()
	case !v.hasAPI:
		return keepFlag
	case v.phase == facts.EndpointsPublishing && v.waitsFor == "" && v.settled:
		return v.beginRestart()
	case v.phase == facts.EndpointsFailed && v.reported == facts.EndpointsFailed && v.inConfig:
		return removeFromConfig
	case v.phase == facts.EndpointsOn && v.waitsFor == "" && !v.inConfig:
		return addToConfig // Remove takes it out, also on a node that then leaves
	case v.holdsTurn && v.settled:
		return deleteTheTurn
	}
	return keepFlag
}

// beginRestart puts the flag into kubeadm's configuration first, so that an upgrade at the same
// time cannot lose it.
func (v flagView) beginRestart() flagStep {
	switch {
	case v.turn == turnTaken:
		return keepFlag
	case v.turn == turnOver:
		return deleteTheTurn
	case v.turn == turnFree:
		return createTheTurn
	case !v.inConfig:
		return addToConfig
	case !v.distributed:
		return distribute
	}
	return addToManifest
}

// followRestart takes the flag back without the API, because this apiserver may be the only one.
func (v flagView) followRestart() flagStep {
	switch {
	case v.settled && !v.hasAPI:
		return keepFlag
	case v.settled && !v.distributed: // kubeadm or a person has written the flag
		return distribute
	case v.settled:
		return saveOn
	case v.phase == facts.EndpointsFailed:
		return removeFromManifest
	case v.unsettledFor > RestartTimeout:
		return saveFailed
	}
	return keepFlag
}

// RemovalStep is a part of `twok kubeadm remove`.
type RemovalStep int

// In their order. Each may find that nothing is left to do.
const (
	RemoveGuard RemovalStep = iota
	RemoveWatcher
	RemoveNotes
	RestoreEtcdConfig
	RemovePublisher
	TakeFlagOut
	ReleaseService
	RestoreKubeProxy
	RestoreClients
	RemoveProxy
	DeleteState
)

// DecideRemoval keeps the state file for as long as the cluster's objects are not restored.
func DecideRemoval(phase facts.EndpointsPhase, inManifest, hasAPI bool) (steps []RemovalStep) {
	for step := range DeleteState + 1 {
		needsAPI := step == RemoveNotes || step == RestoreEtcdConfig || step == ReleaseService ||
			step == RestoreKubeProxy || step == DeleteState
		switch {
		case needsAPI && !hasAPI:
		case step == TakeFlagOut && (phase == facts.EndpointsOff || !inManifest):
		case step == ReleaseService && phase == facts.EndpointsOff:
		default:
			steps = append(steps, step)
		}
	}
	return steps
}

// DecideSwitchOff is the part of a removal that takes --endpoints back.
func DecideSwitchOff(phase facts.EndpointsPhase, inManifest bool) []RemovalStep {
	return slices.DeleteFunc(DecideRemoval(phase, inManifest, true),
		func(step RemovalStep) bool { return step < RemovePublisher || step > ReleaseService })
}

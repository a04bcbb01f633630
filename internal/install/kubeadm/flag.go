package kubeadm

import (
	"slices"
	"time"
)

// This file decides the steps by which an apiserver gets reconcilerFlag, and loses it again. Each
// follows from what is stored, so the watcher may die, and the node reboot, between any two.

// flagView is what a control-plane node knows of the flag.
type flagView struct {
	phase      endpointsPhase // in the state file
	inManifest bool
	// settled says that the apiserver runs as its manifest says, and is ready. unsettledFor is how
	// long this watcher has seen that it does not, although its etcd works.
	settled      bool
	unsettledFor time.Duration

	hasAPI bool // else the rest is not known
	// inConfig is about kubeadm-config. It is read before the reports, and written on condition of
	// its version. So nobody sets it on the strength of a report that a failure has outdated.
	inConfig    bool
	distributed bool           // the Service has a trafficDistribution
	reported    endpointsPhase // in this node's report
	waitsFor    string         // see flagWaitsFor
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
	case v.phase == endpointsOff:
		return keepFlag
	case v.phase != endpointsOn && v.inManifest:
		return v.followRestart()
	case !v.hasAPI:
		return keepFlag
	case v.phase == endpointsPublishing && v.waitsFor == "" && v.settled:
		return v.beginRestart()
	case v.phase == endpointsFailed && v.reported == endpointsFailed && v.inConfig:
		return removeFromConfig
	case v.phase == endpointsOn && v.waitsFor == "" && !v.inConfig:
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
	case v.phase == endpointsFailed:
		return removeFromManifest
	case v.unsettledFor > restartTimeout:
		return saveFailed
	}
	return keepFlag
}

// removalStep is a part of Remove.
type removalStep int

// In their order. Each may find that nothing is left to do.
const (
	removeGuard removalStep = iota
	removeWatcher
	removeNotes
	removePublisher
	takeFlagOut
	releaseService
	restoreKubeProxy
	restoreClients
	removeProxy
	deleteState
)

// decideRemoval keeps the state file for as long as the cluster's objects are not restored.
func decideRemoval(phase endpointsPhase, inManifest, hasAPI bool) (steps []removalStep) {
	for step := range deleteState + 1 {
		needsAPI := step == removeNotes || step == releaseService || step == restoreKubeProxy ||
			step == deleteState
		switch {
		case needsAPI && !hasAPI:
		case step == takeFlagOut && (phase == endpointsOff || !inManifest):
		case step == releaseService && phase == endpointsOff:
		default:
			steps = append(steps, step)
		}
	}
	return steps
}

// decideSwitchOff is the part of a removal that takes --endpoints back.
func decideSwitchOff(phase endpointsPhase, inManifest bool) []removalStep {
	return slices.DeleteFunc(decideRemoval(phase, inManifest, true),
		func(step removalStep) bool { return step < removePublisher || step > releaseService })
}

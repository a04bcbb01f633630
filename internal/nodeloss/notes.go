package nodeloss

import (
	"encoding/json"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/daemon"
	"twok/internal/nodeloss/placement"
)

// The annotations of a Node are in docs/design/formats.md. One that cannot be read counts as
// absent.
const (
	heartbeatAnnotation  = "twok/heartbeat"
	suspicionsAnnotation = "twok/unreached"
	challengeAnnotation  = "twok/challenge"
	lossAnnotation       = "twok/lost"
	// FalseProofAnnotation names the node whose fence command has called this one off, although it
	// has not rebooted. It stays until a person removes it.
	FalseProofAnnotation = "twok/false-proof"
)

// markReason is the reason of each condition that twok has changed.
const markReason = "TwokNodeLost"

// outOfService lets Kubernetes detach the volumes of deleted pods at once, which it does with
// either effect. NoExecute would also delete the pods that cannot move. The value says that twok
// removes the taint.
var outOfService = corev1.Taint{Key: corev1.TaintNodeOutOfService, Value: "twok",
	Effect: corev1.TaintEffectNoSchedule}

// heartbeat is written by the node's own watcher.
type heartbeat struct {
	Boot  string `json:"boot"` // new at each boot
	Count int    `json:"count"`
	// Stopped says that the watcher has ended in order, as it does at a shutdown.
	Stopped  bool        `json:"stopped,omitempty"`
	Fences   bool        `json:"fences,omitempty"`    // the watcher has a fence command
	PowersOn bool        `json:"powers_on,omitempty"` // and a power-on command
	Mode     daemon.Mode `json:"mode,omitempty"`
	StandIns bool        `json:"stand_ins,omitempty"` // always true, which 0.5.0 expects
	Version  string      `json:"version,omitempty"`   // of twok
	// MayBeDown says that the watcher's silence shows no stall. It then names in Hangs the challenge,
	// by its Renewed, for which the disk or the runtime has not responded.
	MayBeDown bool   `json:"may_be_down,omitempty"`
	Hangs     string `json:"hangs,omitempty"`
	// Asked is set by RemoveEverywhere, and never by the watcher.
	Asked bool `json:"asked,omitempty"`
}

// sign is what a node has last written. Any change is a sign of life.
type sign struct {
	Boot    string `json:"boot"`
	Count   int    `json:"count"`
	Renewed string `json:"lease"` // the renewTime of its kubelet's Lease
}

func (s sign) String() string { return fmt.Sprint(s.Boot, " ", s.Count, " ", s.Renewed) }

// asksFor says whether a suspicion with this sign waits for an answer to a heartbeat.
func (s sign) asksFor(h heartbeat) bool { return s.Boot == h.Boot && s.Count == h.Count }

// suspicions has an entry of each node that does not reach this one, or contradicts those.
type suspicions map[string]entry

type entry struct {
	sign         // as seen then
	Reached bool `json:"reached,omitempty"`
}

// suspects says whether a node has an entry, and does not reach this one.
func (all suspicions) suspects(node string) bool {
	e, has := all[node]
	return has && !e.Reached
}

// loss is the verdict. It holds while the node's sign is this one.
type loss struct {
	sign
	// Stalled says that the node is reached, and that the sign is its stallSign.
	Stalled bool       `json:"stalled,omitempty"`
	Fence   FenceState `json:"fence,omitempty"`
	// By and Process name the watcher that runs the fence command.
	By      string `json:"by,omitempty"`
	Process string `json:"process,omitempty"`
	// Attempts counts the runs of that command, for its back-off. PowerOnFailures does likewise.
	Attempts        int `json:"attempts,omitempty"`
	PowerOnFailures int `json:"power_on_failures,omitempty"`
	// Pending says that a run has failed or was interrupted, and may still take effect.
	Pending bool `json:"pending,omitempty"`
	// Proved says that a run has succeeded, so that the node must return with a new boot.
	Proved bool `json:"proved,omitempty"`
	// ReadySince is the last transition of the Node's condition Ready, if that was true at the
	// verdict. It changes when Kubernetes notices the loss.
	ReadySince string `json:"ready_since,omitempty"`
	// Back tells those who do not read the kubelet's Lease that the verdict has ended.
	Back bool `json:"back,omitempty"`
}

func (l loss) mayTakeEffect() bool { return l.Fence == Fencing || l.Pending }

// step changes whenever a wait begins anew.
func (l loss) step() string { return fmt.Sprint(l.Fence, l.Attempts, l.PowerOnFailures, l.Back) }

// FenceState is how far the fencing of a lost node is.
type FenceState string

// The states. Only Off is proof, and only On and Spared are final.
const (
	NotFenced  FenceState = ""
	Fencing    FenceState = "running"
	Off        FenceState = "off"
	Failed     FenceState = "failed" // or its result is not known
	Void       FenceState = "void"   // the node was reached afterwards
	Spared     FenceState = "spared" // it has left by plan
	PoweringOn FenceState = "powering-on"
	On         FenceState = "on"
)

// IsUnproved says whether the fence command has run, and nothing proves that the node is off.
func (f FenceState) IsUnproved() bool { return f == Failed || f == Void }

func noteOf[T heartbeat | suspicions | sign | loss](n *corev1.Node, key string) (note T, has bool) {
	if text := n.Annotations[key]; text == "" || json.Unmarshal([]byte(text), &note) != nil {
		return *new(T), false
	}
	return note, true
}

func textOf[T heartbeat | suspicions | sign | loss](note T) string {
	text, _ := json.Marshal(note) // none of these types can fail
	if string(text) == "{}" {
		return ""
	}
	return string(text)
}

func isOwnTaint(t corev1.Taint) bool {
	return t.Key == placement.LostTaint.Key ||
		t.Key == outOfService.Key && t.Value == outOfService.Value
}

func hasOwnTaint(n *corev1.Node) bool { return slices.ContainsFunc(n.Spec.Taints, isOwnTaint) }

func withoutOwnTaints(n *corev1.Node) []corev1.Taint {
	return slices.DeleteFunc(append([]corev1.Taint{}, n.Spec.Taints...), isOwnTaint)
}

// isConcerned says whether a Node is lost, or has something of a loss left.
func isConcerned(n *corev1.Node) bool {
	_, hasLoss := noteOf[loss](n, lossAnnotation)
	return hasLoss || hasOwnTaint(n)
}

// IsExempt says whether a person has told twok to leave a node and its pods to Kubernetes. A value
// with a typing error does that too.
func IsExempt(n *corev1.Node) bool { return n.Labels[placement.PolicyLabel] != "" }

// State is what a Node shows of all this, for the checks.
type State struct {
	Watched bool // its watcher answers suspicions, so that it can be found lost
	// Of that watcher.
	Mode             daemon.Mode
	Fences, PowersOn bool
	Version          string

	Lost         bool
	Stalled      bool // it is lost although it is reached
	Fence        FenceState
	FencedBy     string
	FenceFails   bool // also while the command is repeated
	MayGoOff     bool // a fence command may still take effect
	PowerOnFails bool
	FalseProof   bool
	OwnTaint     bool
}

// StateOf reads a Node.
func StateOf(n *corev1.Node) State {
	h, hasHeartbeat := noteOf[heartbeat](n, heartbeatAnnotation)
	l, hasLoss := noteOf[loss](n, lossAnnotation)
	_, falseProof := n.Annotations[FalseProofAnnotation]
	return State{Watched: hasHeartbeat && !h.Stopped, Mode: h.Mode, Fences: h.Fences,
		PowersOn: h.PowersOn, Lost: hasLoss && !l.Back && l.asksFor(h), Fence: l.Fence,
		FencedBy: l.By, MayGoOff: l.mayTakeEffect(), FalseProof: falseProof, Stalled: l.Stalled,
		FenceFails:   !l.Proved && (l.Fence.IsUnproved() || l.Fence == Fencing && l.Attempts > 1),
		PowerOnFails: l.Fence == PoweringOn && l.PowerOnFailures > 0, OwnTaint: hasOwnTaint(n),
		Version: h.Version}
}

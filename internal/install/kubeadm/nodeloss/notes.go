package nodeloss

import (
	"encoding/json"
	"fmt"

	"twok/internal/kube"
)

// The annotations of a Node. docs/formats.md describes them. One that cannot be read counts as
// absent.
const (
	heartbeatAnnotation  = "twok/heartbeat"
	suspicionsAnnotation = "twok/unreached"
	lossAnnotation       = "twok/lost"
)

// markReason is the reason of each condition that twok has changed.
const markReason = "TwokNodeLost"

// ownTaint differs by its value from one that a person has set.
var ownTaint = kube.Taint{Key: kube.OutOfService, Value: "twok", Effect: kube.NoExecute}

// heartbeat is written by the node's own watcher.
type heartbeat struct {
	Boot  string `json:"boot"` // new at each boot
	Count int    `json:"count"`
	// Stopped says that the watcher has ended in order, as it does at a shutdown.
	Stopped bool `json:"stopped,omitempty"`
	Fences  bool `json:"fences,omitempty"` // the watcher has a fence command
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
	Fence FenceState `json:"fence,omitempty"`
	// By and Process name the watcher that runs the fence command.
	By      string `json:"by,omitempty"`
	Process string `json:"process,omitempty"`
}

// FenceState is how far the fencing of a lost node is.
type FenceState string

// The states. The last three are final.
const (
	NotFenced FenceState = ""
	Fencing   FenceState = "running"
	Off       FenceState = "off"
	Failed    FenceState = "failed" // or its result is not known
	Void      FenceState = "void"   // the node was reached afterwards
	Spared    FenceState = "spared" // it has left by plan
)

func noteOf[T heartbeat | suspicions | loss](n kube.Node, key string) (note T, has bool) {
	if text := n.Meta.Annotations[key]; text == "" || json.Unmarshal([]byte(text), &note) != nil {
		return *new(T), false
	}
	return note, true
}

func textOf[T heartbeat | suspicions | loss](note T) string {
	text, _ := json.Marshal(note) // none of these types can fail
	if string(text) == "{}" {
		return ""
	}
	return string(text)
}

func hasOwnTaint(n kube.Node) bool {
	t, _ := n.Taint(ownTaint.Key, ownTaint.Effect)
	return t.Value == ownTaint.Value
}

// State is what a Node shows of all this, for the checks.
type State struct {
	Watched  bool // its watcher answers suspicions, so that it can be found lost
	Fences   bool // that watcher has a fence command
	Lost     bool
	Fence    FenceState
	FencedBy string
	OwnTaint bool
}

// StateOf reads a Node.
func StateOf(n kube.Node) State {
	h, hasHeartbeat := noteOf[heartbeat](n, heartbeatAnnotation)
	l, hasLoss := noteOf[loss](n, lossAnnotation)
	return State{Watched: hasHeartbeat && !h.Stopped, Fences: h.Fences, Lost: hasLoss && !n.IsReady(),
		Fence: l.Fence, FencedBy: l.By, OwnTaint: hasOwnTaint(n)}
}

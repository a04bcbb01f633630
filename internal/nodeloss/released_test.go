package nodeloss

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// This file stores what a release writes into Nodes and pods, for testing/repo/compat, and reads
// what the releases have stored there.

const storedLosses = "../../testing/repo/compat/testdata/*/stored/watcher/"

// storedNode is the Node a at one moment of a loss.
type storedNode struct {
	Annotations map[string]string
	Taints      []corev1.Taint
	State       State // as the release has read it
}

// recordedLosses together write every annotation, and every state of a fence.
var recordedLosses = map[string]func(w *world, a *machine){
	"replaced": func(w *world, a *machine) {
		w.FenceCommand = ""
		w.cut(a)
	},
	"fenced": func(w *world, a *machine) {
		w.PowerOnCommand = "/on"
		w.cut(a)
	},
	"fence-failed": func(w *world, a *machine) {
		w.fence = fails
		w.cut(a)
	},
	"power-on-failed": func(w *world, a *machine) {
		w.PowerOnCommand = "/on"
		w.switchOn = fails
		w.cut(a)
	},
	"false-proof": func(w *world, a *machine) {
		w.fence = func(*world, string) (bool, time.Duration) { return true, time.Second }
		w.cut(a)
	},
	"spared": func(w *world, a *machine) {
		w.beat(a, true)
		w.powerOff(a)
	},
	"stalled": func(_ *world, a *machine) {
		a.hangs = true
		a.noAPIServer = true
	},
}

func TestRecordWatcher(t *testing.T) {
	dir := os.Getenv("COMPAT_RECORD_WATCHER")
	if dir == "" {
		t.Skip("TestRecord of testing/repo/compat runs this in the source of a release")
	}
	nodes := map[string]storedNode{}
	for name, fault := range recordedLosses {
		w := started("a b")
		fault(w, w.machine("a"))
		seen := map[string]bool{}
		for elapsed := time.Duration(0); elapsed < 3*time.Minute; elapsed += tick {
			if elapsed == 2*time.Minute {
				w.machine("a").cutOff = false
			}
			w.run(tick)
			n := w.nodes["a"]
			shape := fmt.Sprint(StateOf(n), slices.Sorted(maps.Keys(n.Annotations)),
				strings.Count(n.Annotations[lossAnnotation], ","))
			if !seen[shape] && len(n.Annotations) > 1 {
				seen[shape] = true
				own := slices.DeleteFunc(slices.Clone(n.Spec.Taints),
					func(t corev1.Taint) bool { return !isOwnTaint(t) })
				nodes[fmt.Sprintf("%s %02d", name, len(seen))] = storedNode{n.Annotations, own, StateOf(n)}
			}
		}
	}
	store(t, filepath.Join(dir, "nodes.json"), nodes)
	store(t, filepath.Join(dir, "stand-in.json"), withStandIn(t, "a b").standIn())
}

func store[T map[string]storedNode | *corev1.Pod](t *testing.T, file string, value T) {
	text, err := json.MarshalIndent(value, "", "  ")
	if err == nil {
		err = os.WriteFile(file, append(text, '\n'), 0o644)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// eachStored calls f with a file of each release that has it.
func eachStored(t *testing.T, name string, f func(map[string]storedNode)) {
	files, err := filepath.Glob(storedLosses + name)
	if err != nil || len(files) == 0 {
		t.Fatalf("there is no %s: %v", storedLosses+name, err)
	}
	for _, file := range files {
		var value map[string]storedNode
		text, err := os.ReadFile(file)
		if err == nil {
			err = json.Unmarshal(text, &value)
		}
		if err != nil {
			t.Fatal(err)
		}
		f(value)
	}
}

// Each stored annotation is read with every field, and means what it meant.
func TestStoredNodes(t *testing.T) {
	eachStored(t, "nodes.json", func(nodes map[string]storedNode) {
		for moment, stored := range nodes {
			n := nodeNamed("a")
			n.Annotations = stored.Annotations
			n.Spec.Taints = stored.Taints
			if got := StateOf(n); got != stored.State {
				t.Errorf("%s is read as %+v, and was %+v", moment, got, stored.State)
			}
			if left := withoutOwnTaints(n); len(left) > 0 {
				t.Errorf("%s: the taints %v would stay", moment, left)
			}
			again := map[string]string{
				heartbeatAnnotation:  rewritten[heartbeat](n, heartbeatAnnotation),
				suspicionsAnnotation: rewritten[suspicions](n, suspicionsAnnotation),
				challengeAnnotation:  rewritten[sign](n, challengeAnnotation),
				lossAnnotation:       rewritten[loss](n, lossAnnotation),
				FalseProofAnnotation: n.Annotations[FalseProofAnnotation],
			}
			for key, text := range stored.Annotations {
				if again[key] != text {
					t.Errorf("%s: %s was %s, and is written again as %q", moment, key, text, again[key])
				}
			}
		}
	})
}

func rewritten[T heartbeat | suspicions | sign | loss](n *corev1.Node, key string) string {
	note, _ := noteOf[T](n, key)
	return textOf(note)
}

// The watchers are upgraded at each stored moment of a loss. When the node is back, they take back
// all that the release has written.
func TestLossOfARelease(t *testing.T) {
	eachStored(t, "nodes.json", func(nodes map[string]storedNode) {
		for moment, stored := range nodes {
			t.Run(moment, func(t *testing.T) {
				w := started("a b")
				w.powerOff(w.machine("a"))
				w.startWatcher(w.machine("b"))
				n := w.editNode("a")
				n.Annotations = maps.Clone(stored.Annotations)
				delete(n.Annotations, FalseProofAnnotation) // only a person removes it
				n.Spec.Taints = slices.Clone(stored.Taints)
				if l, _ := noteOf[loss](n, lossAnnotation); l.Proved {
					w.machine("a").proved[l.sign] = true
				}
				w.machine("a").boot++ // a stored heartbeat may be of the second boot
				w.calm(t)
			})
		}
	})
}

package watch

import (
	"os/exec"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/kube"
	"twok/internal/nodeloss"
	"twok/testing/lab"
	"twok/testing/lab/network"
)

// aRound is longer than the pause between two rounds of the controller, and of the steering.
const aRound = 6 * time.Second

// TestWatch cuts the same node off twice. The second loss is the control for the first, because
// only the mode differs.
func TestWatch(t *testing.T) {
	lab.WantKubernetes(t)
	if !network.Alone(t) { // the other tests make this process a node
		return
	}
	c := newCluster(t)
	c.deploy()
	c.a.restart("off")
	c.c.restart("off")
	c.b.restart("observe")
	c.loseWithoutActs()
	c.checkNotified()
	c.b.restart("enforce")
	standIn := c.loseWithActs()
	c.returnTo(standIn)
	c.checkNotified()
	c.removeWatchers()
}

// removeWatchers is refused while one runs, and that must leave the dead one's node watched.
func (c *cluster) removeWatchers() {
	remove := func(want string) {
		kubeconfig := strings.TrimPrefix(c.api.Env[0], "KUBECONFIG=")
		out, _ := exec.Command(lab.Twok(c), "watch", "--remove", "--kubeconfig", kubeconfig).CombinedOutput()
		if !strings.Contains(string(out), want) {
			c.Fatalf("want %q: %s", want, out)
		}
	}
	c.must(c.processes.Kill("a"))
	remove("still running")
	if !c.a.state().Watched {
		c.Error("the refused removal has taken the heartbeat of a")
	}
	c.must(c.processes.Kill("b"))
	c.must(c.processes.Kill("c"))
	remove("nothing of the watchers is left")
	for _, n := range c.nodes() {
		if node := get[corev1.Node](c, kube.NodePath(n.name)); nodeloss.HasNotes(node) {
			c.Errorf("%s has %v", n.name, node.Annotations)
		}
	}
}

// checkNotified expects one message for a loss and one for its end, from three watchers.
func (c *cluster) checkNotified() {
	c.hook.Await(c, "node-lost", "a")
	c.hook.Await(c, "node-back", "a")
	if more := c.hook.Unread(); len(more) > 0 {
		c.Errorf("more notifications: %v", more)
	}
}

func (c *cluster) awaitWatchers() {
	for _, n := range c.nodes() {
		c.until(n.name+" is watched", func() bool {
			if !n.watcher.Alive() {
				c.Fatalf("the watcher of %s has ended", n)
			}
			state := n.state()
			return state.Watched && !state.Lost
		})
	}
	c.a.server.awaitProbes(c.b)
}

// checkPassive fails if a node steers, or has ever tried to change the application.
func (n *node) checkPassive() {
	n.Helper()
	if n.steers() {
		n.Fatalf("%s steers:\n%s", n, n.nft("list ruleset"))
	}
	for _, at := range n.nodes() {
		if writes := at.server.writesOf(n); len(writes) > 0 {
			n.Fatalf("%s changes the application: %q", n, writes)
		}
	}
}

// loseWithoutActs takes the observer's log as the sign that acts are due. The mode off gives none.
func (c *cluster) loseWithoutActs() {
	c.awaitWatchers()
	clients := []*client{c.b.connect(c.c), c.c.connect(c.b), c.b.connect(c.a), c.c.connect(c.a)}
	passiveUntil := func(what string, ok func() bool) {
		c.until(what, func() bool {
			c.b.checkPassive()
			c.c.checkPassive()
			for _, client := range clients {
				client.checkOpen()
			}
			return ok()
		})
	}
	c.cut()
	for _, act := range []string{"steer", "mark-pod", "replace-pod"} {
		passiveUntil("the observer skips "+act, func() bool { return c.b.hasSkipped(act) })
	}
	due := time.Now()
	passiveUntil("another round has passed", func() bool { return time.Since(due) > aRound })
	c.heal()
	passiveUntil("a is back", func() bool { return !c.a.state().Lost })
	for _, client := range clients {
		client.ask()
	}
	for _, n := range c.nodes() {
		if mode := n.state().Mode; string(mode) != n.mode {
			c.Fatalf("%s reports the mode %s", n, mode)
		}
	}
}

// loseWithActs has two live apiservers, so that a live one is not the target of the steering.
func (c *cluster) loseWithActs() (standIn string) {
	c.awaitWatchers()
	spared := []*client{c.b.connect(c.b), c.b.connect(c.c)}
	dead := c.b.connect(c.a)
	c.b.checkPassive()
	c.cut()
	c.until("the connection to the dead apiserver ends", dead.hasEnded)
	c.until("b steers", c.b.steers)
	spared = append(spared, c.b.connect(c.a)) // a cannot answer, so this one is steered
	c.until("web-a is marked", func() bool { return !kube.IsPodReady(c.pod("web-a")) })
	c.until("web-a has a stand-in", func() bool { return len(c.standIns()) > 0 })
	for _, client := range spared {
		client.ask()
	}
	c.c.checkPassive()
	return c.standIns()[0].Name
}

// returnTo brings a back while a stand-in serves. Delays can only lengthen the measured time.
func (c *cluster) returnTo(standIn string) {
	c.startPod(standIn, "b")
	notReadyAt := time.Now()
	c.heal()
	c.until("web-a is ready again", func() bool {
		askedAt := time.Now()
		isReady := kube.IsPodReady(c.pod("web-a"))
		if !isReady {
			notReadyAt = askedAt
		}
		return isReady
	})
	c.until("the stand-in is deleted", func() bool { return kube.IsTerminating(c.pod(standIn)) })
	if readyFor := time.Since(notReadyAt); readyFor < minReady {
		c.Fatalf("the stand-in was deleted when web-a had been ready for %v, but minReadySeconds is %v",
			readyFor.Round(time.Millisecond), minReady.Seconds())
	}
	c.until("b no longer steers", func() bool { return !c.b.steers() })
	if server := c.b.connect(c.a).server; server != "a" {
		c.Fatalf("kube-proxy has chosen a, but the connection leads to %s", server)
	}
}

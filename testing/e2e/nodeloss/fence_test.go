package nodeloss

import (
	"net/http"
	"testing"
	"time"

	"twok/internal/nodeloss"
)

// N5 and N7.
func TestFence(t *testing.T) {
	s := newScenario(t, "w")
	w := s.machines["w"]
	s.settings.PowerOnCommand = s.script("on")
	s.deploy(s.withVolume(db, "a, b"), s.withVolume(stateful("local", "a"), "a"), bare, hostPath,
		operated, app{name: "recreate", workload: "strategy: {type: Recreate}"},
		s.withVolume(stateful("queue", "w"), "w, b"),
		app{name: "never", kind: "StatefulSet", home: "w", labels: "twok/failover: never"})
	s.forbid(deletions, "local|bare|hostpath")
	s.forbid(changes, "never")
	s.forbid("mark-node", "w")
	s.forbid("restore", ".*")
	liftProof := s.forbid(deletions+"|taint|mark-node|out-of-service", "a|db|recreate|operated")
	liftPower := s.forbid("power-on", ".*")
	s.start()
	w.fence.exits(0)
	s.loseSite()
	s.a.fence.awaitRun(1)
	s.awaitMoved("queue")
	s.await("out-of-service", "w")
	s.awaitRefusal(w, "power-on", "stale-apiserver")

	liftProof()
	liftPower()
	w.switchOn.exits(1, 0)
	s.a.switchOn.exits(0)
	s.a.fence.exits(0)
	s.awaitMoved("db", "recreate", "operated")
	s.await("mark-node", "a")
	s.checkKept("never")
	for _, m := range []*machine{s.a, w} {
		m.awaitFence(nodeloss.On)
	}
	s.a.boot()
	w.boot()
	s.awaitTidy()
	s.awaitAsBefore("local", "bare", "hostpath", "never")
	if s.a.fence.runs() != 1 || w.switchOn.runs() != 2 || s.a.state().FalseProof {
		t.Errorf("%d fences of a, %d power-ons of w, %+v",
			s.a.fence.runs(), w.switchOn.runs(), s.a.state())
	}
}

// N7: a is not fenced, and the scheduler takes it for ready until the node controller notices.
func TestOtherLostNode(t *testing.T) {
	s := newScenario(t, "w")
	w := s.machines["w"]
	s.deploy(stateful("db", "w"))
	s.forbid("fence", "a")
	lift := s.forbid(deletions+"|out-of-service", "db|w")
	s.start()
	s.loseSite()
	w.fence.exits(0)
	s.awaitRefusal(w, "delete-pod", "stranded")
	s.awaitRounds(2)

	lift()
	s.a.setReady("Unknown")
	s.awaitMoved("db")
	s.await("out-of-service", "w")
}

// N5.
func TestNodesThatAreNotFenced(t *testing.T) {
	s := newScenario(t, "manual", "doubted", "asks")
	s.deploy(s.withVolume(stateful("local", "a"), "a"), web, bare, hostPath,
		stateful("db", "manual"), stateful("queue", "doubted"),
		app{name: "urgent", kind: "Pod", home: "asks", labels: "twok/failover: immediate"})
	s.forbid("fence", "a|manual|doubted")
	s.start()
	m := s.machines
	s.patch(m["manual"].path(),
		"spec: {taints: [{key: node.kubernetes.io/out-of-service, effect: NoSchedule}]}")
	s.patch(m["doubted"].path(), "metadata: {annotations: {twok/false-proof: b}}")
	s.loseSite()
	m["asks"].fence.awaitRun(1)
	s.awaitRefusal(m["manual"], "fence", "by-hand")
	s.awaitRefusal(m["doubted"], "fence", "false-proof")
	s.awaitRefusal(s.a, "fence", "no-gain")
	s.awaitRounds(2)
}

// The first command fails, and may still take effect. The second one calls a running node off.
func TestUnreliableCommand(t *testing.T) {
	s := newScenario(t)
	s.settings.PowerOnCommand = s.script("on")
	s.deploy(db)
	s.forbid("power-on", "a")
	lift := s.forbid(deletions, "db")
	s.start()
	s.a.fence.exits(1)
	s.loseSite()
	s.a.fence.awaitRun(2)
	attempts := s.answered(http.StatusOK, "fence", "a")
	if pause := attempts[1].began.Sub(attempts[0].began); pause < 5*time.Second {
		t.Errorf("the command is repeated after %v", pause)
	}

	lift()
	s.a.fence.exits(0)
	s.awaitMoved("db")
	s.awaitRefusal(s.a, "power-on", "fence-pending")
	if n := s.etcd.holds.Load(); n != 1 {
		t.Errorf("%d holds, want that of the failed command", n)
	}
	s.a.heal()
	s.until("the proof is called false", func() bool { return s.a.state().FalseProof })
	s.await("event", "")
}

// The link heals while the command runs, and the node goes off all the same.
func TestHealDuringTheCommand(t *testing.T) {
	s := newScenario(t)
	s.deploy(db)
	lift := s.forbid(deletions, "db")
	s.start()
	s.loseSite()
	s.a.fence.awaitRun(1)
	s.a.heal()
	s.a.awaitFence(nodeloss.Void)
	s.awaitAsBefore("db")
	if !s.a.state().MayGoOff || s.etcd.holds.Load() != 1 {
		t.Errorf("%+v with %d holds", s.a.state(), s.etcd.holds.Load())
	}

	s.a.cut()
	s.a.fence.awaitRun(2)
	lift()
	s.a.fence.exits(0)
	s.awaitMoved("db")
}

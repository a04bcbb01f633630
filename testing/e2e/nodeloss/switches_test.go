package nodeloss

import (
	"testing"
	"time"

	"twok/internal/daemon"
)

func TestModes(t *testing.T) {
	s := newScenario(t)
	s.settings.Mode = daemon.Off
	s.deploy(web, db)
	s.forbid(changes, ".*")
	lift := s.forbid("suspect|note", ".*")
	s.start()
	s.a.cut()
	s.awaitRounds(6)

	lift()
	s.settings.Mode = daemon.Observe
	s.b.restartWatcher()
	for _, act := range []string{"mark-pod", "replace-pod", "fence"} {
		s.awaitRefusal(s.a, act, "observe")
	}
	s.a.heal()
	s.awaitTidy()
}

func TestLabels(t *testing.T) {
	s := newScenario(t)
	s.settings.EvictAfter = time.Hour
	label := func(value string) {
		s.patch("/api/v1/namespaces/$ID", "metadata: {labels: {twok/failover: "+value+"}}")
	}
	label("never")
	s.deploy(web, db, operated, app{name: "urgent", labels: "twok/failover: immediate"},
		app{name: "never", labels: "twok/failover: never"},
		app{name: "typo", labels: "twok/failover: imediate"})
	s.forbid(changes, "never|typo")
	s.forbid("fence", "a")
	liftMarks := s.forbid("mark", "web|db")
	liftStandIns := s.forbid("stand-in", "web|operated")
	s.start()
	s.loseSite()
	s.awaitMoved("urgent")

	liftMarks()
	label("stand-in")
	s.await("mark", "web", "db")
	s.awaitRounds(2)

	liftStandIns()
	label("immediate")
	s.await("mark", "operated")
	s.awaitMoved("web", "operated")
}

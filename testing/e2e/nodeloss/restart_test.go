package nodeloss

import (
	"context"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"twok/internal/kube"
	"twok/internal/nodeloss"
	"twok/testing/lab"
)

// N10: each step is taken by another process. The next one is rejected until then.
func TestRestartBetweenSteps(t *testing.T) {
	s := newScenario(t)
	s.deploy(db, crashing)
	s.forbid(deletions, "crashing")
	lift := map[string]func(){}
	for kind := range strings.FieldsSeq("taint stand-in fence delete force remove") {
		lift[kind] = s.reject(kind, ".*")
	}
	s.reject("out-of-service", "a") // or Kubernetes might be first to delete by force
	step := func(kind, subject string) {
		s.b.killWatcher()
		lift[kind]()
		s.b.startWatcher()
		s.await(kind, subject)
	}
	s.start()
	s.loseSite()
	step("fence", "a")
	s.a.fence.awaitRun(1)
	step("stand-in", "crashing")
	s.a.fence.awaitRun(2)
	s.a.fence.exits(0)
	s.a.awaitFence(nodeloss.Off)
	step("taint", "a")
	step("delete", "db")
	step("force", "db")
	s.awaitMoved("db")

	s.settings.FenceTimeout = time.Second // for which the interrupted command keeps the note
	s.a.boot()
	step("remove", "crashing")
	s.awaitTidy()
	s.awaitAsBefore("crashing")
}

// N10.
func TestRemoveDuringALoss(t *testing.T) {
	s := newScenario(t)
	s.deploy(db, crashing)
	s.start()
	s.a.fence.exits(0)
	s.loseSite()
	s.await("out-of-service", "a")
	s.until("crashing has a stand-in", func() bool { return len(s.podsOf("crashing")) == 2 })
	s.a.killWatcher()
	s.b.stopWatcher()

	roleInUse.RUnlock()
	defer roleInUse.RLock()
	roleInUse.Lock()
	defer roleInUse.Unlock()
	way := s.b.newProxy(s.admin)
	defer way.server.Close()
	admin := way.client("")
	s.must(lab.Retry(lab.Context(t), "remove",
		func(ctx context.Context) error { return nodeloss.Remove(ctx, &admin, s.b.nodeName(), true) }))
	s.awaitTidy()
	s.until("b has no notes", func() bool { return !nodeloss.HasNotes(s.b.node()) })
	const rbac = "/apis/rbac.authorization.k8s.io/v1/"
	const named = "?fieldSelector=metadata.name=" + nodeloss.Account
	for _, list := range []string{rbac + "clusterroles" + named, rbac + "clusterrolebindings" + named,
		"/api/v1/serviceaccounts" + named,
		"/apis/scheduling.k8s.io/v1/priorityclasses?fieldSelector=metadata.name=twok-stand-in",
		"/api/v1/events?fieldSelector=source=twok-kubeadm,involvedObject.name=" + s.a.nodeName(),
	} {
		if left, err := kube.List[metav1.PartialObjectMetadata](t.Context(), &admin, list); len(left) > 0 || err != nil {
			t.Errorf("%s: %v, %v", list, left, err)
		}
	}
	s.until("the stand-in is gone", func() bool {
		s.checkKept("crashing")
		return len(s.podsOf("crashing")) == 1
	})
	s.a.heal()
	s.awaitAsBefore("crashing")
}

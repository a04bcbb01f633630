package nodeloss

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"twok/internal/kube"
	"twok/internal/nodeloss"
)

// N9: each write to a Node, a pod or an Event waits for a webhook that never answers.
func TestHangingWebhook(t *testing.T) {
	const delay = kube.RequestTimeout + time.Second
	s := newScenario(t)
	s.deploy(app{name: "web", replicas: 5})
	s.start()
	var called atomic.Bool
	server := s.serve(nil, func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); bytes.Contains(body, []byte(`"dryRun":true`)) {
			called.Store(true)
			return
		}
		select {
		case <-r.Context().Done():
		case <-t.Context().Done():
		}
	})
	t.Cleanup(server.Close)
	hook := func(name, resources string, timeout time.Duration) string {
		return fmt.Sprintf(`
- name: %s.hang.test
  failurePolicy: Ignore
  timeoutSeconds: %.0f
  sideEffects: None
  admissionReviewVersions: [v1]
  clientConfig: {url: %q, caBundle: %s}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [%s]}]
  matchConditions:
  - {name: twok, expression: "request.dryRun || request.userInfo.username.endsWith('%s')"}
  - name: scenario
    expression: request.name.startsWith('$ID') ||
      has(request.namespace) && request.namespace == '$ID'`,
			name, timeout.Seconds(), server.URL, caBundle(), resources, nodeloss.Account)
	}
	s.create(admission+"validatingwebhookconfigurations", "metadata: {name: $ID}\nwebhooks:"+
		hook("objects", "nodes, nodes/status, pods, pods/status", delay)+
		hook("events", "events", 30*time.Second)) // the most that Kubernetes allows
	s.until("the webhook is called", func() bool {
		s.patch(s.a.path()+"?dryRun=All", "metadata: {labels: {tried: once}}")
		return called.Load()
	})
	s.loseSite()
	s.until("an Event waits", func() bool { return len(s.answered(0, "event", "")) > 0 })
	s.awaitRounds(2)
	if len(s.answered(http.StatusOK, "event", "")) > 0 {
		t.Error("the controller has stopped while an Event was waiting")
	}
	s.until("all replicas serve on b", func() bool { return len(s.serving("web", "b")) == 5 })
	s.await("event", "")

	for _, w := range s.answered(http.StatusOK, "note|mark|stand-in|event", ".*") {
		if w.ended.Sub(w.began) < kube.RequestTimeout {
			t.Errorf("the webhook has not delayed %s", w)
		}
	}
	writes := s.answered(http.StatusOK, "mark", "web")
	if len(writes) < 2 || writes[1].began.After(writes[0].ended) {
		t.Errorf("one pod has waited for another: %v", writes)
	}
}

func TestPolicyThatKeepsAPod(t *testing.T) {
	s := newScenario(t)
	s.settings.PowerOnCommand = s.script("on")
	s.create(admission+"validatingadmissionpolicies", `
metadata: {name: $ID}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: $ID}}
    resourceRules: [{apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}]
  validations: [{expression: "oldObject.metadata.name != 'guarded-0'"}]`)
	s.create(admission+"validatingadmissionpolicybindings",
		"{metadata: {name: $ID}, spec: {policyName: $ID, validationActions: [Deny]}}")
	s.deploy(db, stateful("guarded", "a"), stateful("queue", "a"))
	s.start()
	s.until("the policy holds",
		func() bool { return s.try(http.MethodDelete, core+"pods/guarded-0?dryRun=All", "") != nil })
	s.a.fence.exits(0)
	s.loseSite()
	s.awaitMoved("db", "queue")
	s.await("out-of-service", "a")
	s.a.switchOn.awaitRun(1)
	s.a.boot()
	s.awaitTidy()
	s.awaitAsBefore("guarded")
}

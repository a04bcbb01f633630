package audit

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Policy logs the controller's writes and the labels of namespaces. It leaves out Events, and
// SelfSubjectReviews, whose creation stores nothing.
const Policy = `apiVersion: audit.k8s.io/v1
kind: Policy
omitStages: [RequestReceived]
omitManagedFields: true
rules:
- {level: None, resources: [{group: "", resources: [events]}]}
- {level: None, resources: [{group: authentication.k8s.io, resources: [selfsubjectreviews]}]}
- {level: RequestResponse, resources: [{group: "", resources: [namespaces]}], verbs: [create, update, patch]}
- level: RequestResponse
  users: ["system:serviceaccount:kube-system:twok-node-loss"]
  verbs: [create, update, patch, delete, deletecollection]
`

const policyLabel = "twok/failover"

type event struct {
	Verb           string
	RequestURI     string
	Received       time.Time `json:"requestReceivedTimestamp"`
	ObjectRef      struct{ Resource, Namespace, Name string }
	ResponseStatus struct{ Code int }
	RequestObject  json.RawMessage
	ResponseObject struct {
		Metadata struct{ Labels, Annotations map[string]string }
		Spec     struct{ NodeName string }
	}
}

func (e event) asksFor(texts ...string) bool {
	return slices.ContainsFunc(texts,
		func(text string) bool { return strings.Contains(string(e.RequestObject), text) })
}

func (e event) needsProof() bool {
	switch {
	case e.Verb != "patch":
		return true
	case e.ObjectRef.Resource == "nodes":
		return e.asksFor(`"key":"twok/`, `"value":"twok"`, "conditions", "labels", "unschedulable")
	}
	return e.asksFor("labels", "ownerReferences")
}

// hasConsent is for the creation of a pod. policies has the label of each namespace.
func (e event) hasConsent(policies map[string]string) bool {
	labels := e.ResponseObject.Metadata.Labels
	policy := cmp.Or(labels[policyLabel], policies[e.ObjectRef.Namespace])
	isDNS := e.ObjectRef.Namespace == "kube-system" && labels["k8s-app"] == "kube-dns"
	return policy == "stand-in" || policy == "immediate" || policy == "" && isDNS
}

// Check takes the logs of all API servers, and looks at the lines that contain a text. It returns
// how many writes it has checked, and the first one that breaks the rule.
func Check(logs, containing string) (writes int, err error) {
	var events []event
	for line := range strings.Lines(logs) {
		if !strings.Contains(line, containing) || !strings.HasSuffix(line, "\n") {
			continue
		}
		var e event
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			return 0, fmt.Errorf("the audit log has the line %.200q: %w", line, err)
		}
		events = append(events, e)
	}
	slices.SortFunc(events, func(a, b event) int { return a.Received.Compare(b.Received) })
	own, proved := map[string]bool{}, map[string]bool{}
	policies := map[string]string{}
	for _, e := range events {
		if e.ObjectRef.Resource == "namespaces" {
			if e.ResponseStatus.Code/100 == 2 {
				policies[e.ObjectRef.Name] = e.ResponseObject.Metadata.Labels[policyLabel]
			}
			continue
		}
		object := e.ObjectRef.Resource + " " + e.ObjectRef.Namespace + "/" + e.ObjectRef.Name
		// A request whose client was killed may have taken effect.
		own[object] = own[object] || e.Verb == "create" && e.ResponseStatus.Code != 409
		if e.ResponseStatus.Code/100 != 2 {
			continue
		}
		node := e.ResponseObject.Spec.NodeName
		if e.ObjectRef.Resource == "nodes" {
			node = e.ObjectRef.Name
			loss := e.ResponseObject.Metadata.Annotations["twok/lost"]
			proved[node] = strings.Contains(loss, `"proved":true`)
		}
		writes++
		if e.Verb == "create" && !strings.Contains(e.RequestURI, "dryRun") && !e.hasConsent(policies) {
			return writes, fmt.Errorf("without consent: create %s", object)
		}
		if e.needsProof() && !own[object] && !proved[node] {
			return writes, fmt.Errorf("without proof: %s %s: %s", e.Verb, object, e.RequestObject)
		}
	}
	return writes, nil
}

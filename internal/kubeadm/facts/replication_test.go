package facts

import (
	"testing"

	"sigs.k8s.io/yaml"
)

func TestSynchronousClusters(t *testing.T) {
	for spec, want := range map[string]bool{
		`{instances: 2, failoverDelay: 60}`:                                             false,
		`{postgresql: {synchronous: {method: any, number: 1}}}`:                         true,
		`{minSyncReplicas: 1, maxSyncReplicas: 1}`:                                      true,
		`{maxSyncReplicas: 1, postgresql: {parameters: {synchronous_commit: local}}}`:   false,
		`{maxSyncReplicas: 1, postgresql: {parameters: {synchronous_commit: "ON"}}}`:    true,
		`{postgresql: {parameters: {synchronous_commit: remote_apply}}}`:                false,
		`{postgresql: {synchronous: {number: 1}, parameters: {synchronous_commit: f}}}`: false,
	} {
		var c postgresCluster
		if err := yaml.Unmarshal([]byte("spec: "+spec), &c); err != nil || c.isSynchronous() != want {
			t.Errorf("%s: want %t; %v", spec, want, err)
		}
	}
}

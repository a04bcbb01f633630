package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestEndpointsRefusesAndChecks(t *testing.T) {
	api := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"message": "not for you"}`, http.StatusForbidden)
	}))
	defer api.Close()
	config := filepath.Join(t.TempDir(), "config")
	err := os.WriteFile(config, []byte(`{current-context: x, contexts: [{name: x, context: {cluster: x}}],
clusters: [{name: x, cluster: {server: "`+api.URL+`", insecure-skip-tls-verify: true}}]}`), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TWOK_ENDPOINTS_KUBECONFIG", config)
	t.Setenv("TWOK_ENDPOINTS_NODE", "CP-A")
	t.Setenv("TWOK_MODE", "off") // the agent's
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"--node a/b", 2, `--node is "a/b"`},
		{"--address 10.0.0.1:6443", 2, "without a port"},
		{"--address 127.0.0.1", 2, "that pods on other nodes can reach"},
		{"--port 0", 2, "--port is 0"},
		{"--apiserver-port 70000", 2, "--apiserver-port is 70000"},
		{"--zones a,b/c", 2, `--zones contains "b/c"`},
		{"--mode off", 2, "observe or enforce"},
		{"--probe-timeout 1ms", 2, "--probe-timeout is 1ms"},
		{"--server http://127.0.0.1:7445", 2, "--server must be https"},
		{"--server https://user:secret@127.0.0.1", 2, "--server must be https"},
		{"--kubeconfig /no/such/file", 2, "/no/such/file"},
		{"--json", 2, "--json requires"},
		{"--remove --check", 2, "cannot be used with --check"},
		{"--remove --mode observe", 2, "--remove deletes"},
		{"--check", 1, "403 Forbidden: not for you"},
		{"--check --server " + api.Listener.Addr().String(), 1, "rbac.yaml"},
		{"--check --json", 1, `"node": "cp-a"`},
		{"--remove", 1, "list the EndpointSlices at " + api.URL},
	} {
		code, stdout, stderr := cliSession(t, append([]string{"endpoints"}, strings.Fields(c.args)...)...)
		if output := stdout + stderr; code != c.code || !strings.Contains(output, c.want) || strings.Contains(output, "secret") {
			t.Errorf("%s: exit %d: %s, want %d and %q", c.args, code, output, c.code, c.want)
		}
	}
}

package lab

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

// PrometheusServer is a real Prometheus on loopback that ends with the test.
type PrometheusServer struct {
	server
	URL string
}

// StartPrometheus starts one that scrapes these targets (HOST:PORT) and evaluates a file of rules,
// both once a second. The test is left to make test-full.
func StartPrometheus(t testing.TB, rules string, targets ...string) *PrometheusServer {
	t.Helper()
	Long(t)
	bin, err := Prometheus(t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	config := filepath.Join(dir, "prometheus.yaml")
	list, err := json.Marshal(targets)
	if err != nil {
		t.Fatal(err)
	}
	text := fmt.Sprintf(`global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: twok, static_configs: [{targets: %s}]}]
`, rules, list)
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	address := FreeAddress(t)
	s := &PrometheusServer{URL: "http://" + address, server: server{
		what: "prometheus", Log: filepath.Join(dir, "log"),
		readyURL: "http://" + address + "/-/ready", needsOK: true,
		argv: []string{bin, "--config.file", config, "--storage.tsdb.path", filepath.Join(dir, "data"),
			"--web.listen-address", address, "--log.level", "warn"},
	}}
	if err := s.launch(Context(t), nil); err != nil {
		t.Fatal(err)
	}
	s.closeWithTest(t)
	return s
}

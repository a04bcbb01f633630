package monitoring

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"twok/testing/lab"
)

func TestProxyAlerts(t *testing.T) {
	const ready, down = `twok_proxy_ready{instance="n"}`, "0x60"
	server := func(name, address string) string {
		return `twok_proxy_server_ready{instance="n",server="` + name + `",address="` + address + `"}`
	}
	testAlerts(t, "proxy-alerts.yaml", "proxy.md", []recorded{
		{"", "0m", "30m", map[string]string{
			ready: rests, server("a", "1"): rests, server("a", "2"): down,
			`twok_proxy_refused_total{reason="no-server"}`: "0+1x60",
		}},
		{"TwokProxyNoServer", "1m", "20m", map[string]string{ready: down, server("a", "1"): down}},
		{"TwokProxyServerDown", "14m", "16m", map[string]string{
			ready: rests, server("a", "1"): rests, server("b", "2"): down,
		}},
		{"TwokProxyRefuses", "4m", "7m", map[string]string{
			`twok_proxy_refused_total{reason="descriptors"}`: "0x5 3x50",
		}},
		{"TwokProxyWarning", "14m", "16m", map[string]string{`twok_proxy_warning{code="c"}`: rests}},
		{"TwokProxyGone", "4m", "6m", map[string]string{`up{job="twok-proxy"}`: down}},
	})
}

// testAlerts checks that each alert of a file has a runbook, and fires on its own data alone, after
// its time.
func testAlerts(t *testing.T, rulesName, pageName string, recordings []recorded) {
	lab.Long(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	tool, err := lab.Promtool(t.Context(), os.Stderr)
	must(err)
	rules, err := filepath.Abs(deploy + rulesName)
	must(err)
	text, err := os.ReadFile(rules)
	must(err)
	page, err := os.ReadFile(deploy + "../../docs/" + pageName)
	must(err)
	// A test of the command compares the page's metrics with the real ones.
	for _, name := range regexp.MustCompile(`twok_\w+`).FindAllString(string(text), -1) {
		if !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("there is no metric %s", name)
		}
	}
	var tests []any
	untried := string(text)
	for _, r := range recordings {
		series, fires := []any{}, []any{}
		for name, values := range r.series {
			series = append(series, map[string]any{"series": name, "values": values})
		}
		if r.alert != "" {
			fires = append(fires, map[string]any{"labels": `{alertname="` + r.alert + `"}`, "value": 1})
			untried = strings.Replace(untried, "- alert: "+r.alert+"\n", "", 1)
			if !strings.Contains(string(page), "### "+r.alert+"\n") ||
				!strings.Contains(string(text), pageName+"#"+strings.ToLower(r.alert)+"\n") {
				t.Errorf("%s has no runbook", r.alert)
			}
		}
		const expr = `count by (alertname) (ALERTS{alertstate="firing"})`
		tests = append(tests, map[string]any{"interval": "1m", "input_series": series,
			"promql_expr_test": []any{
				map[string]any{"expr": expr, "eval_time": r.before, "exp_samples": []any{}},
				map[string]any{"expr": expr, "eval_time": r.after, "exp_samples": fires},
			}})
	}
	if strings.Contains(untried, "- alert:") {
		t.Error("an alert has no recording")
	}
	b, err := yaml.Marshal(map[string]any{"rule_files": []string{rules}, "tests": tests})
	must(err)
	file := filepath.Join(t.TempDir(), "tests.yaml")
	must(os.WriteFile(file, b, 0o600))
	if out, err := exec.CommandContext(t.Context(), tool, "test", "rules", file).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

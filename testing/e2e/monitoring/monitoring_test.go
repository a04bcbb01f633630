package monitoring

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"twok/internal/pair/agent"
	"twok/testing/lab"
)

const deploy = "../../../deploy/monitoring/"

// ruleFile is as much of a file of rules as this package reads.
type ruleFile struct {
	Groups []struct {
		Name  string `json:"name"`
		Rules []struct {
			Alert       string            `json:"alert"`
			Expr        string            `json:"expr"`
			For         string            `json:"for,omitempty"`
			Labels      map[string]string `json:"labels"`
			Annotations map[string]string `json:"annotations"`
		} `json:"rules"`
	} `json:"groups"`
}

func alerts(t *testing.T) ruleFile {
	t.Helper()
	var f ruleFile
	b, err := os.ReadFile(deploy + "alerts.yaml")
	if err == nil {
		err = yaml.UnmarshalStrict(b, &f)
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

// queries are those of the dashboard, for all agents.
func queries(t *testing.T) []string {
	t.Helper()
	var d struct {
		Panels []struct {
			Targets []struct{ Expr string }
		}
	}
	b, err := os.ReadFile(deploy + "dashboard.json")
	if err == nil {
		err = json.Unmarshal(b, &d)
	}
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, p := range d.Panels {
		for _, x := range p.Targets {
			all = append(all, strings.ReplaceAll(x.Expr, "$instance", ".*"))
		}
	}
	return all
}

// What alerts and dashboard ask for exists, and the dashboard shows every metric.
func TestNamesOfMetrics(t *testing.T) {
	known := map[string]bool{}
	for _, m := range agent.Metrics {
		known[m.Name] = true
	}
	name := regexp.MustCompile(`\btwok_[a-z_]+`)
	shown := map[string]bool{}
	checkNames := func(expr string) {
		for _, n := range name.FindAllString(expr, -1) {
			for _, suffix := range []string{"_bucket", "_sum", "_count"} {
				n = strings.TrimSuffix(n, suffix)
			}
			shown[n] = true
			if !known[n] {
				t.Errorf("there is no metric %s: %s", n, expr)
			}
		}
	}
	for _, q := range queries(t) {
		checkNames(q)
	}
	for n := range known {
		if !shown[n] {
			t.Errorf("the dashboard does not show %s", n)
		}
	}
	for _, r := range alerts(t).Groups[0].Rules {
		checkNames(r.Expr)
	}
}

// recorded is a state of an agent that lasts, and the one alert that it leads to: not yet at one
// time, but at the next.
type recorded struct {
	alert, before, after string
	series               map[string]string // by the series, in promtool's notation
}

const rests = "1x1600"

var recordings = []recorded{
	{"", "0m", "180m", map[string]string{
		`twok_role{instance="a",role="leading"}`:                  rests,
		`twok_role{instance="a",role="leaderless"}`:               "0x200",
		`twok_role{instance="a",role="fenced"}`:                   "0x200",
		`twok_unprotected{instance="a",reason="none"}`:            "0x200",
		`twok_arbiter_up{instance="a"}`:                           rests,
		`twok_failover_generation{instance="a"}`:                  "7x50 8x50 9x80",
		`twok_set_aside_bytes{instance="a"}`:                      "0x200",
		`twok_certificate_expiry_timestamp_seconds{instance="a"}`: "1300000x200",
	}},
	{"", "0m", "180m", map[string]string{
		`twok_unprotected{instance="a",reason="paused"}`: rests,
	}},
	{"TwokNotBack", "14m", "16m", map[string]string{
		`twok_unprotected{instance="a",reason="handed-over"}`: "0x200",
		`twok_role{instance="a",role="fenced"}`:               rests,
	}},
	{"TwokUnprotected", "4m", "6m", map[string]string{
		`twok_unprotected{instance="a",reason="stopped-on-loss"}`: rests,
		`twok_role{instance="a",role="fenced"}`:                   rests,
	}},
	{"TwokMaintenance", "23h", "25h", map[string]string{
		`twok_unprotected{instance="a",reason="drained"}`: "0x1600",
	}},
	{"", "0m", "180m", map[string]string{
		`twok_unprotected{instance="a",reason="drained"}`: "0x200",
		`twok_role{instance="a",role="fenced"}`:           rests,
	}},
	{"TwokNoLeader", "1m", "3m", map[string]string{
		`twok_role{instance="a",role="leaderless"}`: "1 1 0 1x90",
		`twok_role{instance="a",role="stopping"}`:   "0 0 1 0x90",
	}},
	{"TwokEtcdStopped", "0m", "2m", map[string]string{
		`twok_role{instance="a",role="fenced"}`: rests,
	}},
	{"TwokEtcdStopped", "0m", "2m", map[string]string{
		`twok_unprotected{instance="a",reason="etcd-not-started"}`: rests,
	}},
	{"TwokUnprotected", "4m", "6m", map[string]string{
		`twok_unprotected{instance="a",reason="disk-full"}`: "1 1 1 _x200",
		`twok_unprotected{instance="a",reason="preflight"}`: "_ _ _ 1x200",
	}},
	{"TwokLostWrites", "0m", "1m", map[string]string{`twok_lost_writes{instance="a"}`: "0 1x90"}},
	{"TwokStuck", "0m", "2m", map[string]string{`twok_stuck{instance="a"}`: rests}},
	{"TwokSlowMember", "1m", "3m", map[string]string{`twok_slow{instance="a",cause="disk"}`: rests}},
	{"TwokAlone", "59m", "61m", map[string]string{
		`twok_unprotected{instance="a",reason="alone"}`: rests,
	}},
	{"TwokArbiterUnreachable", "4m", "6m", map[string]string{
		`twok_arbiter_up{instance="a"}`:                               "0x200",
		`twok_unprotected{instance="a",reason="arbiter-unavailable"}`: rests,
	}},
	{"TwokFlapping", "20m", "35m", map[string]string{
		`twok_failover_generation{instance="a"}`: "7x10 8x10 9x10 10x90",
	}},
	{"TwokCertificateEnds", "9m", "11m", map[string]string{
		`twok_certificate_expiry_timestamp_seconds{instance="a"}`: "1200000x200",
	}},
	{"TwokBackupsFail", "4m", "6m", map[string]string{`twok_backup_failing{instance="a"}`: rests}},
	{"TwokSetAside", "59m", "61m", map[string]string{`twok_set_aside_bytes{instance="a"}`: rests}},
	{"TwokAgentGone", "4m", "6m", map[string]string{`up{job="twok",instance="b"}`: "0x200"}},
	{"TwokAgentGone", "4m", "6m", map[string]string{`up{job="twok",instance="a"}`: "_x200"}},
}

// Each alert fires on the data that it is for, after its time and not before. No other one does.
func TestAlertsOnRecordedData(t *testing.T) {
	lab.Long(t)
	tool, err := lab.Promtool(t.Context(), os.Stderr)
	if err != nil {
		t.Fatal(err)
	}
	rules, err := filepath.Abs(deploy + "alerts.yaml")
	if err != nil {
		t.Fatal(err)
	}
	tried := map[string]bool{}
	var tests []any
	for _, r := range recordings {
		tried[r.alert] = true
		all := map[string]string{`up{job="twok",instance="a"}`: rests}
		maps.Copy(all, r.series)
		series := []any{}
		for name, values := range all {
			series = append(series, map[string]any{"series": name, "values": values})
		}
		fires := []any{}
		if r.alert != "" {
			fires = append(fires, map[string]any{"labels": `{alertname="` + r.alert + `"}`, "value": 1})
		}
		const expr = `count by (alertname) (ALERTS{alertstate="firing"})`
		asked := []any{
			map[string]any{"expr": expr, "eval_time": r.before, "exp_samples": []any{}},
			map[string]any{"expr": expr, "eval_time": r.after, "exp_samples": fires},
		}
		tests = append(tests, map[string]any{
			"interval": "1m", "input_series": series, "promql_expr_test": asked,
		})
	}
	for _, r := range alerts(t).Groups[0].Rules {
		if !tried[r.Alert] {
			t.Errorf("%s has no recording", r.Alert)
		}
	}
	b, err := yaml.Marshal(map[string]any{
		"rule_files": []string{rules}, "evaluation_interval": "1m", "tests": tests,
	})
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "tests.yaml")
	if err := os.WriteFile(file, b, 0o600); err != nil {
		t.Fatal(err)
	}
	out, err := exec.CommandContext(t.Context(), tool, "test", "rules", file).CombinedOutput()
	if err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// prometheus is asked by tests.
type prometheus struct {
	*testing.T
	url string
}

type sample struct {
	Metric map[string]string
	Value  [2]any
}

func (p prometheus) ask(path string, answer any) {
	p.Helper()
	lab.Eventually(p, path, func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, p.url+"/api/v1/"+path, nil)
		if err != nil {
			return err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		return json.NewDecoder(resp.Body).Decode(answer)
	})
}

func (p prometheus) query(expr string) []sample {
	p.Helper()
	var answer struct {
		Data  struct{ Result []sample }
		Error string
	}
	p.ask("query?query="+url.QueryEscape(expr), &answer)
	if answer.Error != "" {
		p.Fatalf("%s: %s", expr, answer.Error)
	}
	return answer.Data.Result
}

// summary is what an alert says that fires.
func (p prometheus) summary(alert string) string {
	p.Helper()
	var answer struct {
		Data struct {
			Alerts []struct{ Labels, Annotations map[string]string }
		}
	}
	p.ask("alerts", &answer)
	for _, a := range answer.Data.Alerts {
		if a.Labels["alertname"] == alert {
			return a.Annotations["summary"]
		}
	}
	return ""
}

// firing are the alerts that fire, or did so at any time if a time is given, as NAME INSTANCE.
func (p prometheus) firing(since string) []string {
	p.Helper()
	expr := `ALERTS{alertstate="firing"}`
	if since != "" {
		expr = "last_over_time(" + expr + "[" + since + "])"
	}
	var all []string
	for _, s := range p.query(expr) {
		all = append(all, s.Metric["alertname"]+" "+s.Metric["instance"])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func (p prometheus) until(what string, want ...string) {
	p.Helper()
	slices.Sort(want)
	var got []string
	defer func() {
		if p.Failed() {
			p.Logf("these fire: %q, not %q", got, want)
		}
	}()
	lab.Until(p, what, func() bool {
		got = p.firing("")
		return slices.Equal(got, want)
	})
}

// A real Prometheus watches a real pair through a cut and a rejoin, without its arbiter, and
// without an agent. The alerts for that fire, and no other one does. Every query of the dashboard
// rejoins data, and GET /metrics is as Prometheus wants it.
func TestAlertsAndDashboardOnAPair(t *testing.T) {
	lab.Long(t)
	tls, err := lab.NewCA("CA").TLS(t.TempDir()) // its certificates end within a day
	if err != nil {
		t.Fatal(err)
	}
	// These do not wait here. The others have their own time, so that no slow machine makes them
	// fire.
	file := alerts(t)
	expected := []string{
		"TwokAgentGone", "TwokAlone", "TwokArbiterUnreachable", "TwokCertificateEnds", "TwokUnprotected",
	}
	for i, r := range file.Groups[0].Rules {
		if slices.Contains(expected, r.Alert) {
			file.Groups[0].Rules[i].For = ""
		}
	}
	b, err := yaml.Marshal(file)
	if err != nil {
		t.Fatal(err)
	}
	rules := filepath.Join(t.TempDir(), "alerts.yaml")
	if err := os.WriteFile(rules, b, 0o600); err != nil {
		t.Fatal(err)
	}

	webhook := filepath.Join(t.TempDir(), "url") // without one, its metrics have no series
	if err := os.WriteFile(webhook, []byte(lab.NewWebhook(t, nil).URL), 0o600); err != nil {
		t.Fatal(err)
	}
	pair := lab.StartPair(t, "3.7", func(c *lab.Config) {
		c.AgentFlags = append(c.AgentFlags, "--notify-url-file", webhook)
		c.BackUp = true
		if c.TLS = tls; *picture != "" {
			c.ClaimAfter, c.HeadStart = 0, 0 // as by default
		}
	})
	at := map[string]string{}
	for _, name := range lab.Sites {
		u, err := url.Parse(pair.Site(name).HealthURL)
		pair.Must(err)
		at[name] = u.Host
	}
	p := prometheus{t, lab.StartPrometheus(t, rules, at["a"], at["b"]).URL}
	always := []string{"TwokCertificateEnds " + at["a"], "TwokCertificateEnds " + at["b"]}
	fires := func(what string, more ...string) {
		t.Helper()
		p.until(what, append(slices.Clone(always), more...)...)
	}
	fires("a whole pair is quiet")

	var done moments
	done.now("begin")
	pair.Write()
	done.now("link cut")
	pair.CutLink()
	pair.WaitForWrite("by the survivor")
	record, err := pair.Record(pair.WaitContext())
	pair.Must(err)
	survivor, other := at[record.Survivor.Name], at[lab.Other(record.Survivor.Name)]
	fires("one is alone and one unprotected", "TwokAlone "+survivor, "TwokUnprotected "+other)
	if s := p.summary("TwokUnprotected"); !regexp.MustCompile(`now: [a-z-]+$`).MatchString(s) {
		t.Errorf("the alert does not name the reason: %q", s)
	}
	done.now("link back")
	pair.HealLink()
	pair.WaitForWhole()
	fires("a pair that is whole again is quiet")

	done.now("arbiter lost")
	pair.Must(pair.KillArbiter())
	const arbiter = "TwokArbiterUnreachable "
	fires("the arbiter is missed", arbiter+at["a"], arbiter+at["b"])
	done.now("arbiter back")
	pair.Must(pair.StartArbiter(pair.WaitContext()))
	pair.WaitForWhole()
	fires("the arbiter is back")
	pair.Audit()

	for _, q := range queries(t) {
		if strings.HasPrefix(q, "twok_takeover_fallbacks_total") {
			continue // it has a series only after a live takeover has fallen back, and this pair restarts
		}
		if len(p.query("last_over_time(("+q+")[1h:1s])")) == 0 {
			t.Errorf("the dashboard's query returns nothing: %s", q)
		}
	}
	tool, err := lab.Promtool(t.Context(), os.Stderr)
	pair.Must(err)
	for _, name := range lab.Sites {
		resp, err := http.Get("http://" + at[name] + "/metrics")
		pair.Must(err)
		text, err := io.ReadAll(resp.Body)
		resp.Body.Close()
		pair.Must(err)
		cmd := exec.CommandContext(pair.WaitContext(), tool, "check", "metrics")
		cmd.Stdin = bytes.NewReader(text)
		if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
			t.Errorf("promtool check metrics: %v\n%s", err, out)
		}
	}

	done.now("agent of a killed")
	pair.Site("a").KillAgent()
	p.until("an agent is missed", "TwokAgentGone "+at["a"], "TwokCertificateEnds "+at["b"])
	if done.now("end"); *picture != "" {
		p.draw(*picture, at, done)
	}

	var ever []string
	for _, s := range p.firing("1h") {
		name, _, _ := strings.Cut(s, " ")
		ever = append(ever, name)
	}
	if ever = slices.Compact(ever); !slices.Equal(ever, expected) {
		t.Errorf("these have fired: %q, and not %q", ever, expected)
	}
}

package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"twok/internal/daemon/setting"
	"twok/internal/pair/agent"
	"twok/internal/pair/agentreport"
)

// planning is a run of the installer, beside an etcd with slow timers, on the given settings. Without any it is the first.
func planning(t *testing.T, o Options, settings ...string) (*installation, *strings.Builder) {
	in, log := reinstalling(t, settings...)
	in.isNew = len(settings) == 0
	in.options, in.options.Log = o, log
	in.options.Settings = setting.Set{setting.Text(new(string), "claim-after", ""), setting.Text(new(string), "takeover", "")}
	in.timing.election = 6 * time.Second
	noError(t, in.storeGiven())
	noError(t, in.setShippedDefaults())
	return in, log
}

func TestFirstInstallationChoosesItsTiming(t *testing.T) {
	reporting := func(ms int64) *agentreport.Report { return &agentreport.Report{ClaimAfterMS: ms} }
	for name, c := range map[string]struct {
		joined          *agentreport.Report
		found           agent.Report
		planned, stored string
		says            string
	}{
		"near links":             {nil, agent.Report{LeastClaimAfterMS: 480}, "3s", "3s", ""},
		"just enough":            {nil, agent.Report{LeastClaimAfterMS: 3000}, "3s", "3s", ""},
		"a slow store":           {nil, agent.Report{LeastClaimAfterMS: 3700}, "3s", "5s", "5s, which the measured links need"},
		"the second member":      {nil, agent.Report{LeastClaimAfterMS: 3700, OtherAgent: reporting(4000)}, "3s", "4s", "to match"},
		"beside a short one":     {nil, agent.Report{OtherAgent: reporting(500)}, "3s", "500ms", "to match"},
		"beside 0.5.0":           {nil, agent.Report{OtherAgent: reporting(0)}, "3s", "6s", "to match"},
		"joining an old setup":   {reporting(5000), agent.Report{}, "5s", "5s", "to match"},
		"joining over far links": {reporting(3000), agent.Report{LeastClaimAfterMS: 3100}, "3s", "4s", "--claim-after 4s` on the other"},
	} {
		t.Run(name, func(t *testing.T) {
			in, log := planning(t, Options{OtherAgent: c.joined})
			if in.get("claim-after") != c.planned || in.get("takeover") != "live" {
				t.Errorf("planned: %q", in.Settings.Environ())
			}
			changed := in.adaptClaimAfter(c.found)
			if in.get("claim-after") != c.stored || changed != (c.stored != c.planned) {
				t.Errorf("changed %t: %q", changed, in.Settings.Environ())
			}
			if !strings.Contains(log.String(), c.says) || c.says == "" && log.Len() > 0 {
				t.Errorf("it says %q, want %q", log, c.says)
			}
		})
	}
	if got := (timing{other: reporting(0), election: time.Second}).claimAfter(); got != 5*time.Second {
		t.Errorf("beside 0.5.0 with etcd's default timers: %v", got)
	}
}

func TestChosenTimingStays(t *testing.T) {
	released, err := os.ReadFile("../../testing/repo/compat/testdata/7f37167/stored/settings/agent.env")
	noError(t, err)
	dir := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(dir, "claim-after"), []byte("1s\n"), 0o600))
	for name, c := range map[string]struct {
		given                map[string]string
		settings             []string
		claimAfter, takeover string
	}{
		"written by 0.5.0":     {nil, []string{string(released)}, "5s", ""},
		"the agent's defaults": {nil, []string{"TWOK_ARBITER=https://arbiter.example/pair"}, "", ""},
		"given":                {map[string]string{"claim-after": "1s", "takeover": "restart"}, nil, "1s", "restart"},
		"in --config-dir":      {map[string]string{"config-dir": dir}, nil, "1s", "live"},
	} {
		t.Run(name, func(t *testing.T) {
			other := &agentreport.Report{ClaimAfterMS: 7000}
			in, _ := planning(t, Options{Values: c.given, OtherAgent: other}, c.settings...)
			changed := in.adaptClaimAfter(agent.Report{LeastClaimAfterMS: 30000, OtherAgent: other})
			if changed || in.get("claim-after") != c.claimAfter || in.get("takeover") != c.takeover {
				t.Errorf("changed %t: %q", changed, in.Settings.Environ())
			}
		})
	}
}

package report

import (
	"path/filepath"
	"testing"
	"time"
)

// Runs add up by links and by each scenario's own way, and a run that is saved twice counts once.
func TestCampaign(t *testing.T) {
	path := filepath.Join(t.TempDir(), "totals.jsonl")
	if c, err := ReadCampaign(path); err != nil || c.Total().Failovers != 0 {
		t.Errorf("without a file: %+v, %v", c.Total(), err)
	}
	played := func(takeover, failure string) Result {
		r := green(map[string]string{"live": "power-loss-site-xfs/1", "restart": "loss/1"}[takeover])
		r.Takeover, r.Error, r.Dir = takeover, failure, "dir"
		r.Claims, r.PowerLosses, r.Check.Acked = 2, 1, 501
		return r
	}
	for seed, r := range []Run{
		{Links: "cities", Results: []Result{played("live", ""), played("restart", "")}},
		{Links: "cities", Results: []Result{played("live", "no takeover")}},
		{Results: []Result{played("live", "")}},
	} {
		r.Seed, r.Started = uint64(seed), time.Now()
		r.Sum()
		for range 2 {
			if err := r.SaveTotals(path); err != nil {
				t.Fatal(err)
			}
		}
	}
	const columns = "Scenarios | Red | Failovers | Power losses | Acknowledged writes | Verdicts |\n" +
		"|---|---|---|---|---|---|---|---|\n"
	const want = "| Links | Takeover | " + columns +
		"| no delay | live | 1 | 0 | 2 | 1 | 501 | 1 `ok` |\n" +
		"| `cities` | live | 2 | 1 | 4 | 2 | 1,002 | 1 `FAILED`; 1 `ok` |\n" +
		"| `cities` | restart | 1 | 0 | 2 | 1 | 501 | 1 `ok` |\n" +
		"| all | all | 4 | 1 | 8 | 4 | 2,004 | 3 `ok`; 1 `FAILED` |\n" +
		"\n| Kind of fault | Share of the failovers | " + columns +
		"| power loss | 75 % | 3 | 1 | 6 | 3 | 1,503 | 2 `ok`; 1 `FAILED` |\n" +
		"| slow or lossy member | 25 % | 1 | 0 | 2 | 1 | 501 | 1 `ok` |\n" +
		"\nred: dir\n"
	if c, err := ReadCampaign(path); err != nil || c.Table() != want {
		t.Errorf("%v\n%s\nwant\n%s", err, c.Table(), want)
	}
}

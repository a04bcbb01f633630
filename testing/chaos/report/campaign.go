package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Count sums up scenarios.
type Count struct {
	Scenarios   int            `json:"scenarios"`
	Failovers   int            `json:"failovers"` // claims that were won
	PowerLosses int            `json:"power_losses"`
	Acked       int            `json:"acknowledged_writes"`
	Red         int            `json:"red"`
	Verdicts    map[string]int `json:"verdicts"`
}

func countOf(r Result) Count {
	c := Count{
		Scenarios: 1, Failovers: r.Claims, PowerLosses: r.PowerLosses,
		Verdicts: map[string]int{r.Verdict(): 1},
	}
	if r.Red() {
		c.Red = 1
	}
	if r.Check != nil {
		c.Acked = r.Check.Acked
	}
	return c
}

func (c Count) plus(d Count) Count {
	verdicts := map[string]int{}
	maps.Copy(verdicts, c.Verdicts)
	for v, n := range d.Verdicts {
		verdicts[v] += n
	}
	return Count{
		Scenarios: c.Scenarios + d.Scenarios, Failovers: c.Failovers + d.Failovers, Red: c.Red + d.Red,
		PowerLosses: c.PowerLosses + d.PowerLosses, Acked: c.Acked + d.Acked, Verdicts: verdicts,
	}
}

// setup is how scenarios were played.
type setup struct{ links, takeover string }

// Campaign sums up all runs in a file of SaveTotals.
type Campaign struct {
	counts map[setup]Count
	byKind map[string]Count
	red    []string // directories
}

// ReadCampaign reads a file of totals. A missing file is an empty campaign.
func ReadCampaign(path string) (Campaign, error) {
	c := Campaign{counts: map[setup]Count{}, byKind: map[string]Count{}}
	runs, _, err := readTotals(path)
	if err != nil {
		return c, fmt.Errorf("read the totals: %w", err)
	}
	for _, run := range runs {
		c.red = append(c.red, run.RedDirs...)
		for kind, count := range run.ByKind {
			c.byKind[kind] = c.byKind[kind].plus(count)
		}
		for takeover, count := range run.ByTakeover {
			s := setup{run.Links, takeover}
			c.counts[s] = c.counts[s].plus(count)
		}
	}
	return c, nil
}

// Total is the sum of all scenarios.
func (c Campaign) Total() (total Count) {
	for _, count := range c.counts {
		total = total.plus(count)
	}
	return total
}

// Table has two tables in Markdown: by links and way of takeover, and by kind of fault. The red
// scenarios follow them.
func (c Campaign) Table() string {
	const columns = "Scenarios | Red | Failovers | Power losses | Acknowledged writes | Verdicts |\n" +
		"|---|---|---|---|---|---|---|---|\n"
	var b strings.Builder
	b.WriteString("| Links | Takeover | " + columns)
	row := func(first, second string, n Count) {
		fmt.Fprintf(&b, "| %s | %s | %s | %d | %s | %s | %s | %s |\n", first, second, grouped(n.Scenarios),
			n.Red, grouped(n.Failovers), grouped(n.PowerLosses), grouped(n.Acked), n.verdictsText())
	}
	for _, s := range slices.SortedFunc(maps.Keys(c.counts), func(x, y setup) int {
		return cmp.Or(cmp.Compare(x.links, y.links), cmp.Compare(x.takeover, y.takeover))
	}) {
		links := "no delay"
		if s.links != "" {
			links = "`" + s.links + "`"
		}
		row(links, cmp.Or(s.takeover, "none"), c.counts[s])
	}
	total := c.Total()
	row("all", "all", total)
	b.WriteString("\n| Kind of fault | Share of the failovers | " + columns)
	for _, kind := range slices.Sorted(maps.Keys(c.byKind)) {
		n := c.byKind[kind]
		row(kind, fmt.Sprintf("%.0f %%", 100*float64(n.Failovers)/float64(max(1, total.Failovers))), n)
	}
	if len(c.red) > 0 {
		b.WriteString("\nred: " + strings.Join(c.red, "\nred: ") + "\n")
	}
	return b.String()
}

// verdictsText has the most frequent verdict first.
func (c Count) verdictsText() string {
	var parts []string
	for _, v := range slices.SortedFunc(maps.Keys(c.Verdicts), func(x, y string) int {
		return cmp.Or(cmp.Compare(c.Verdicts[y], c.Verdicts[x]), cmp.Compare(x, y))
	}) {
		parts = append(parts, fmt.Sprintf("%s `%s`", grouped(c.Verdicts[v]), v))
	}
	return strings.Join(parts, "; ")
}

// grouped writes a count as the manual does, with commas between the thousands.
func grouped(n int) string {
	if n < 1000 {
		return fmt.Sprint(n)
	}
	return fmt.Sprintf("%s,%03d", grouped(n/1000), n%1000)
}

package monitoring

import (
	"flag"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"
)

var picture = flag.String("picture", "", "draw what Prometheus saw of the pair into this `file` (SVG)")

// moments are what the test did to the pair, in order.
type moments []moment

type moment struct {
	what string
	at   time.Time
}

// now notes a moment. For a picture each one lasts long enough to be seen.
func (m *moments) now(what string) {
	if *picture != "" {
		time.Sleep(10 * time.Second)
	}
	*m = append(*m, moment{what, time.Now()})
}

// row is a line of the picture: the value of one label over time.
type row struct{ name, expr, label string }

var colours = map[string]string{
	"leading": "#9ad0a8", "following": "#9ad0a8", "alone": "#f3cf7a", "lost": "#e79a97",
	"leaderless": "#e79a97",
}

// draw writes the picture of a run, from the first moment to the last.
func (p prometheus) draw(file string, sites map[string]string, m moments) {
	const left, high = 190, 24
	begin, end := m[0].at, m[len(m)-1].at
	scale := 1000 / end.Sub(begin).Seconds()
	x := func(t time.Time) float64 { return left + scale*t.Sub(begin).Seconds() }
	var rows []row
	for _, site := range []string{"a", "b"} {
		one := fmt.Sprintf("{instance=%q}", sites[site])
		rows = append(rows, row{"role at " + site, "twok_role" + one + " == 1", "role"},
			row{"unprotected at " + site, "twok_unprotected" + one + " == 1", "reason"})
	}
	for _, alert := range []string{"Alone", "Unprotected", "ArbiterUnreachable", "AgentGone"} {
		expr := `max by (alertname) (ALERTS{alertname="Twok` + alert + `",alertstate="firing"})`
		rows = append(rows, row{"Twok" + alert, expr, "alertname"})
	}
	height := high*(len(rows)+1) + 4
	var svg strings.Builder
	fmt.Fprintf(&svg, `<svg width="%.0f" height="%d" xmlns="http://www.w3.org/2000/svg" `+
		`style="font:11px monospace;background:#fff">`+"\n", x(end)+4, height)
	for i, r := range rows {
		y := high * (i + 1)
		fmt.Fprintf(&svg, `<text x="4" y="%d">%s</text>`+"\n", y+14, r.name)
		for _, s := range p.series(r.expr, begin, end) {
			colour := colours[s.Metric[r.label]]
			if colour == "" {
				colour = "#e5e5e5"
			}
			if r.label == "alertname" {
				colour = "#d9534f"
			}
			for _, b := range s.spans() {
				from, to := x(b[0]), min(x(b[1]), x(end))
				fmt.Fprintf(&svg, `<rect x="%.0f" y="%d" width="%.0f" height="%d" fill="%s"/>`+"\n",
					from, y+2, to-from, high-6, colour)
				if text := s.Metric[r.label]; r.label != "alertname" && to-from > 6.7*float64(len(text))+2 {
					fmt.Fprintf(&svg, `<text x="%.0f" y="%d">%s</text>`+"\n", from+2, y+14, text)
				}
			}
		}
	}
	for _, now := range m[1 : len(m)-1] {
		fmt.Fprintf(&svg, `<path d="M%.0f 4V%d" stroke="#555"/><text x="%.0f" y="14">%s</text>`+"\n",
			x(now.at), height, x(now.at)+3, now.what)
	}
	svg.WriteString("</svg>\n")
	if err := os.WriteFile(file, []byte(svg.String()), 0o644); err != nil {
		p.Fatal(err)
	}
}

type series struct {
	Metric map[string]string
	Values [][2]any
}

// series is a query's answer for each second.
func (p prometheus) series(expr string, from, to time.Time) []series {
	var answer struct{ Data struct{ Result []series } }
	p.ask(fmt.Sprintf("query_range?query=%s&start=%d&end=%d&step=1", url.QueryEscape(expr),
		from.Unix(), to.Unix()), &answer)
	return answer.Data.Result
}

// spans are the times without a gap.
func (s series) spans() (all [][2]time.Time) {
	for _, v := range s.Values {
		at := time.Unix(int64(v[0].(float64)), 0)
		if n := len(all); n > 0 && all[n-1][1].Equal(at) {
			all[n-1][1] = at.Add(time.Second)
		} else {
			all = append(all, [2]time.Time{at, at.Add(time.Second)})
		}
	}
	return all
}

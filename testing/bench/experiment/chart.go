package experiment

import (
	"errors"
	"fmt"
	"math"
	"strings"
)

// The chart's layout, in pixels.
const (
	chartWidth, barsLeft, barsWidth = 800, 330, 400
	chartTop, rowHeight, groupGap   = 46, 24, 12
)

// bar is what the chart shows of a kind of cluster.
type bar struct{ label, colour string }

var bars = map[string]bar{
	"pair":         {"a pair, as installed", "#c2dcfb"},
	"pair-restart": {"a pair, with a restart", "#fde7a1"},
	"three":        {"three plain members", "#dde1e6"},
}

// DowntimeChart draws the medians of the experiment distant on the links cities, as SVG.
func DowntimeChart(s Summary) (string, error) {
	var cells []Cell
	longest := 0.0
	for _, c := range s.Of("distant") {
		words := strings.SplitN(c.Case, "-", 3)
		if words[0] == "cities" && bars[words[2]] != (bar{}) && c.Runs > 0 {
			cells = append(cells, c)
			longest = max(longest, math.Ceil(c.Values["failover"].P50))
		}
	}
	if len(cells) == 0 {
		return "", errors.New("draw the chart: the experiment distant has no run on cities")
	}
	var rows strings.Builder
	y, group := chartTop-groupGap, ""
	for _, c := range cells {
		keys, kind, _ := strings.Cut(strings.TrimPrefix(c.Case, "cities-"), "-")
		if keys != group {
			group = keys
			y += groupGap
			fmt.Fprintf(&rows, `<text x="20" y="%d" font-weight="bold">%s keys</text>`+"\n",
				y+15, formatKeys(keys))
		}
		median := c.Values["failover"].P50
		width := int(barsWidth * median / longest)
		fmt.Fprintf(&rows, `<text x="%d" y="%d" text-anchor="end">%s</text>`+
			`<rect x="%d" y="%d" width="%d" height="20" fill="%s" stroke="#57606a"/>`+
			`<text x="%d" y="%[2]d">%.1[9]f s</text>`+"\n", barsLeft-10, y+15, bars[kind].label,
			barsLeft, y, width, bars[kind].colour, barsLeft+width+8, median)
		y += rowHeight
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %d %d" `+
		`font-family="DejaVu Sans, Verdana, sans-serif" font-size="13" fill="#1f2328">
<title>Downtime when the leader's site is lost</title>
<rect x="0.5" y="0.5" width="%d" height="%d" rx="8" fill="#f6f8fa" stroke="#8c959f"/>
<text x="20" y="28" font-weight="bold">Downtime when the leader's site is lost</text>
%s</svg>
`, chartWidth, y+groupGap, chartWidth-1, y+groupGap-1, &rows), nil
}

func formatKeys(number string) string {
	if thousands, found := strings.CutSuffix(number, "000"); found {
		return thousands + ",000"
	}
	return "no"
}

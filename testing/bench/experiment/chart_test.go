package experiment

import (
	"encoding/xml"
	"slices"
	"testing"
)

func TestDowntimeChart(t *testing.T) {
	run := func(name string, seconds float64) Run {
		return Run{Experiment: "distant", Case: name, Values: map[string]float64{"failover": seconds}}
	}
	text, err := DowntimeChart(Summarize([]Run{
		run("cities-300000-pair", 8), run("cities-300000-three", 2), run("far-0-pair", 99)}))
	if err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Texts []string `xml:"text"`
		Rects []struct {
			Width int `xml:"width,attr"`
		} `xml:"rect"`
	}
	if err := xml.Unmarshal([]byte(text), &svg); err != nil {
		t.Fatal(err)
	}
	want := []string{"300,000 keys", "a pair, as installed", "8.0 s", "three plain members", "2.0 s"}
	if !slices.Equal(svg.Texts[1:], want) || len(svg.Rects) != 3 || svg.Rects[1].Width != 4*svg.Rects[2].Width {
		t.Errorf("the chart is\n%s", text)
	}
	if _, err := DowntimeChart(Summary{}); err == nil {
		t.Error("a chart is drawn of nothing")
	}
}

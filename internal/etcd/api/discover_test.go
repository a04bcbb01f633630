package api

import (
	"context"
	"maps"
	"testing"
	"time"

	"twok/testing/lab"
)

func TestClusterIsFoundThroughOneMember(t *testing.T) {
	p := lab.StartPair(t, "3.7", lab.WithoutAgents)
	const nobody = "http://127.0.0.1:1"
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	if got := Cluster(ctx, &Dialer{}, []string{nobody}); len(got) != 1 || got[0].Err == nil {
		t.Errorf("no member: %+v", got)
	}
	got := map[string]uint64{}
	for _, a := range Cluster(t.Context(), &Dialer{}, []string{p.Site("a").ClientURL}) {
		if a.Err != nil || len(a.Members) != 2 {
			t.Errorf("%+v", a)
		}
		got[a.Name] = a.Member
	}
	if want := map[string]uint64{"a": p.ID("a"), "b": p.ID("b")}; !maps.Equal(got, want) {
		t.Errorf("found %v, want %v", got, want)
	}
}

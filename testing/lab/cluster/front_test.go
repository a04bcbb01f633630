package cluster

import (
	"errors"
	"net/http/httptest"
	"testing"

	"twok/arbiter"
	"twok/arbiter/httpcas"
	"twok/internal/pair/failover"
)

// Each filter hides a claim from the site that it applies to, and from no other one.
func TestFront(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	first := failover.Create("rec", 7, failover.Stamp{Nonce: "first", Now: 1})
	data := failover.Data{Member: 0xa, Term: 2, Last: arbiter.Position{Index: 9, Term: 2}}
	claim := failover.Claim(first, data, "no leader", failover.Stamp{Nonce: "claim", Now: 2})
	for _, c := range []struct {
		filter        Filter
		site          string
		answer        error
		stored, shown bool
	}{
		{Swallows, "a", nil, false, false},
		{Blocks, "a", arbiter.ErrIntercepted, false, false},
		{Caches, "a", nil, true, false},
		{Swallows, "b", nil, true, true},
	} {
		store, _ := honestLiar(t, Honest)
		front := newFront(store, store.pair, store.site)
		srv := httptest.NewServer(front)
		t.Cleanup(srv.Close)
		reg, err := httpcas.New(httpcas.Config{URL: srv.URL + store.pair})
		must(err)
		write := func(rec arbiter.Record) error {
			b, err := arbiter.Encode(rec)
			must(err)
			_, v, err := reg.Read(t.Context())
			must(err)
			return reg.CompareAndSwap(t.Context(), v, b)
		}
		showsClaim := func() bool {
			b, _, err := reg.Read(t.Context())
			must(err)
			rec, err := arbiter.Decode(b)
			must(err)
			return rec == claim
		}
		must(write(first))
		front.SwitchOn(c.filter, c.site)
		answer := write(claim)
		shown := showsClaim()
		front.SwitchOff()
		stored := showsClaim()
		if !errors.Is(answer, c.answer) || shown != c.shown || stored != c.stored {
			t.Errorf("%s of %s: %v, shown %t, stored %t", c.filter, c.site, answer, shown, stored)
		}
		want := 1
		if c.shown {
			want = 0
		}
		if misled, claims := front.Misled("a"), front.Claims("a"); misled != want || claims != want {
			t.Errorf("%s of %s: misled %d times, %d claims", c.filter, c.site, misled, claims)
		}
	}
}

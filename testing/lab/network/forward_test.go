package network_test

import (
	"fmt"
	"io"
	"testing"
	"time"

	"twok/testing/lab/network"
)

// A busy machine makes everything slower, so only lower bounds are checked.
func TestLinksDelayAndLimit(t *testing.T) {
	root(t)
	cities, err := network.ProfileNamed("cities")
	must(t, err)
	for _, v6 := range []bool{false, true} {
		t.Run(fmt.Sprintf("v6=%t", v6), func(t *testing.T) {
			n, err := network.New(t.Context(), network.Config{Sites: []string{"a", "b", "arbiter"}, V6: v6, Links: cities})
			must(t, err)
			defer func() { must(t, n.Close()) }()
			at := map[string]string{"b": echo(t, n, "b"), "arbiter": echo(t, n, "arbiter")}
			for _, way := range []struct {
				from, to string
				least    time.Duration
			}{{"a", "b", 20}, {"a", "arbiter", 23}, {"b", "arbiter", 43}} {
				c, err := dial(t, n, way.from, at[way.to], waitTimeout)
				must(t, err)
				began := time.Now()
				must(t, talk(c, 10, waitTimeout))
				took := time.Since(began)
				t.Logf("%s to %s and back: %v", way.from, way.to, took)
				if took < way.least*time.Millisecond {
					t.Errorf("want %d ms", way.least)
				}
				must(t, c.Close())
			}

			must(t, n.Count())
			c, err := dial(t, n, "a", at["b"], waitTimeout)
			must(t, err)
			defer c.Close()
			const size = 12_500_000 // a second's worth
			began := time.Now()
			sent := make(chan error, 1)
			go func() {
				_, err := c.Write(make([]byte, size))
				sent <- err
			}()
			_, err = io.CopyN(io.Discard, c, size)
			must(t, err)
			must(t, <-sent)
			crossed, err := n.Crossed("a", "b")
			must(t, err)
			t.Logf("%d bytes in %v, as %d on the link", size, time.Since(began), crossed)
			if time.Since(began) < time.Second || crossed < size || crossed > size*3/2 {
				t.Error("want 100 Mbit/s, and each packet counted once")
			}

			must(t, n.Cut(network.Rule{From: "a", To: "b", Kind: network.All}))
			if talk(c, 10, dropTimeout) == nil {
				t.Error("a cut link carries packets")
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

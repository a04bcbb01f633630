package arbiter

import (
	"strings"
	"testing"
)

// Peers are kept whole or not at all.
func TestPeers(t *testing.T) {
	r := plain()
	r.Peers = "https://m1:2380 https://m2:2380"
	b, err := Encode(Fit(r))
	if err != nil {
		t.Fatal(err)
	}
	back, err := Decode(b)
	if err != nil || !back.HasPeer("https://m2:2380") || back.HasPeer("https://m2:238") || back.HasPeer("") {
		t.Errorf("%q, %v", back.Peers, err)
	}
	if r.Peers = strings.Repeat("https://m1:2380 ", 30); Fit(r).Peers != "" {
		t.Error("peers that are too long were cut, or kept")
	}
	full := largest()
	full.Peers = strings.Repeat("x", MaxPeers)
	if _, err := Encode(Fit(full)); err != nil {
		t.Errorf("peers take the room of a claim: %v", err)
	}
}

// An older agent carries Peers along as an unknown field, which it cannot leave out. So the longest
// ones have to fit beside a full history, with the IDs that agents make, the longest reason of any
// release, and numbers of a cluster that has taken 10,000 writes a second for thirty years.
// Half of the claims in that history were forced.
func TestPeersLeaveRoomForOlderAgents(t *testing.T) {
	const g, index, term = 99_999, 9_999_999_999_999, 99_999 << 32
	r, at := largest(), Position{Index: index, Term: term}
	r.ID, r.Nonce, r.ClaimNonce = NewID(), NewNonce(), NewNonce()
	r.Generation, r.WholeGeneration, r.MarkGeneration, r.MarkIndex = g, g, g, index
	r.ClaimEnd, r.Fork, r.Confirmed = at, at, at
	r.Reason, r.Note, r.Peers = strings.Repeat("x", 128), "", strings.Repeat("x", MaxPeers)
	for i := range r.History {
		e, last := &r.History[i], uint64(g-HistoryLen+1+i)
		e.First, e.Last, e.Fork = last, last, at
		e.Forced = i%2 == 0
	}
	if _, err := Encode(r); err != nil {
		t.Error(err)
	}
}

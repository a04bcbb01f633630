package demo

// Result is what `twok demo --json` prints. Times are in seconds.
type Result struct {
	EtcdVersion string  `json:"etcd_version"`
	Arbiter     string  `json:"arbiter"`
	Cut         string  `json:"cut"`
	ClaimAfter  float64 `json:"claim_after_s"`
	HeadStart   float64 `json:"head_start_s"`
	// Outcome is that of all rounds: sums, the longest times, the last survivor and generation.
	Outcome
	Rounds []Round `json:"rounds"`
}

// Outcome is how a cut and its heal went. What did not happen is null.
type Outcome struct {
	Acked          int      `json:"acked"`
	Lost           int      `json:"lost"`
	FirstWrite     *float64 `json:"first_write_after_cut_s"`
	WholeAfterHeal *float64 `json:"whole_after_heal_s"`
	Survivor       *string  `json:"survivor"`
	Generation     uint64   `json:"generation"`
	HashesEqual    bool     `json:"hashes_equal"`
}

// Round is one cut and its heal. It counts the writes that no earlier round has counted.
type Round struct {
	Round  int    `json:"round"`
	Leader string `json:"leader"` // before the cut
	Outcome
	Takeover string `json:"takeover,omitempty"` // the survivor's way: restart or live
	Unknown  int    `json:"unknown"`            // writes without an answer, which may be there or not
	Audit    string `json:"audit"`
	Error    string `json:"error,omitempty"`
}

// add takes a round into the totals.
func (r *Result) add(x Round) {
	r.Rounds = append(r.Rounds, x)
	if len(r.Rounds) == 1 {
		r.Outcome = x.Outcome
		return
	}
	longer := func(a, b *float64) *float64 {
		if a == nil || b != nil && *a > *b {
			return a
		}
		return b
	}
	r.Outcome = Outcome{Acked: r.Acked + x.Acked, Lost: r.Lost + x.Lost,
		FirstWrite:     longer(r.FirstWrite, x.FirstWrite),
		WholeAfterHeal: longer(r.WholeAfterHeal, x.WholeAfterHeal),
		Survivor:       x.Survivor, Generation: max(r.Generation, x.Generation),
		HashesEqual: r.HashesEqual && x.HashesEqual}
}

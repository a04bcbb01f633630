package bump

import (
	"math/rand/v2"
	"testing"
)

// Whatever is restored in whatever order, the record alone keeps the revision from going back.
func TestRestoresNeverGoBack(t *testing.T) {
	type state struct {
		revision int64
		history  History
		record   string
	}
	for seed := range uint64(300) {
		random := rand.New(rand.NewPCG(seed, 0))
		now := state{revision: random.Int64N(3) * LeastForRestore, record: "own"}
		generation := uint64(1)
		saved := []state{now}
		force := func() {
			generation += 2
			c := Claim{"own", generation}
			to := now.history.target(now.revision, c)
			now = state{to, History{{Claim: c, From: now.revision, To: to}}, "own"}
		}
		for step := range 12 {
			now.revision += random.Int64N(Stride / 20)
			from := saved[random.IntN(len(saved))]
			switch random.IntN(5) {
			case 0:
				saved = append(saved, now)
				continue
			case 1:
				force()
				continue
			case 2:
				from = state{revision: now.revision/2 + 2*LeastForRestore} // of another cluster
				from.revision = max(from.revision, saved[0].revision)
			}
			seen := now.revision
			r := Restore{Revision: from.revision, History: from.history,
				Record: Claim{from.record, generation}}
			var revision int64
			generation, revision = r.ForRecord()
			if revision <= seen || revision <= from.revision || revision >= Ceiling {
				t.Fatalf("seed %d, step %d: from %d to %d by %+v", seed, step, seen, revision, r)
			}
			if revision > Ceiling-Ceiling/10 {
				break // no generation stands for it
			}
			now = state{revision, History{{Claim: Claim{"own", generation}, To: revision}}, "own"}
			force()
		}
	}
}

func TestRestoreLeast(t *testing.T) {
	for name, c := range map[string]struct {
		Restore
		generation uint64
		revision   int64
	}{
		"of this record":     {Restore{Revision: 7, Record: Claim{"own", 3}}, 5, 5 * Stride},
		"of another one":     {Restore{Revision: 7, Record: Claim{"", 3}}, 105, 105 * Stride},
		"more was seen":      {Restore{Revision: 7, Record: Claim{"own", 3}, Seen: 50 * Stride}, 51, 51 * Stride},
		"beyond the ceiling": {Restore{Revision: 2 * Ceiling, Record: Claim{"own", 3}}, 3, 2*Ceiling + 4*Stride},
	} {
		if generation, revision := c.ForRecord(); generation != c.generation || revision != c.revision {
			t.Errorf("%s: generation %d and revision %d, want %d and %d", name, generation, revision,
				c.generation, c.revision)
		}
	}
}

package recordtext

import (
	"strings"
	"testing"
	"time"

	"twok/arbiter"
)

func TestExplain(t *testing.T) {
	now := time.UnixMilli(1_767_322_900_000)
	at := func(d time.Duration) int64 { return now.Add(-d).UnixMilli() }
	base := arbiter.Record{ID: "r", ClusterID: 7, Generation: 3, WrittenAt: at(time.Second)}
	for _, c := range []struct {
		name string
		edit func(r *arbiter.Record)
		says []string
		not  string
	}{
		{"new", func(*arbiter.Record) {}, []string{"is new", "writes would stop: neither member has the pair token"}, "alone"},
		{"whole, never lost", func(r *arbiter.Record) { r.WholeGeneration, r.WholeAt = 3, at(time.Minute) },
			[]string{"whole, as noted 1m0s ago", "No member has had to take over since this record was created.", "as generation 4"}, "paused"},
		{"whole again", func(r *arbiter.Record) {
			r.WholeGeneration, r.Survivor = 3, arbiter.Member{ID: 0xa, Name: "a"}
		}, []string{"last survivor was a (000000000000000a)", "at an unknown time", "as generation 4"}, "leads alone"},
		{"alone", func(r *arbiter.Record) {
			r.Survivor, r.ClaimedAt = arbiter.Member{ID: 0xa, Name: "a\x1b"}, at(72*time.Hour)
			r.Confirmed.Index, r.ConfirmedAt = 9, at(30*time.Second)
		}, []string{`"a\x1b" (000000000000000a) leads alone: it claimed 3 days ago`, "confirmed 30s ago", "only this member"}, "\x1b"},
		{"alone, not confirmed", func(r *arbiter.Record) { r.Survivor.ID, r.ClaimedAt = 0xa, at(time.Second) },
			[]string{"the member 000000000000000a claimed 1s ago", "has not confirmed"}, "leads alone"},
		{"given back", func(r *arbiter.Record) { r.Survivor.ID, r.WholeGeneration = 0xa, 1 },
			[]string{"its agent gave the claim back", "Either member"}, "only this member"},
		{"drained", func(r *arbiter.Record) { r.Survivor.ID, r.Drain = 0xa, true }, []string{"is drained"}, "confirmed"},
		{"paused", func(r *arbiter.Record) { r.WholeGeneration, r.Pause = 3, true }, []string{"paused"}, "as generation"},
		{"forced", func(r *arbiter.Record) { r.Survivor.ID, r.Forced, r.Fork.Index = 0xa, true, 9 }, []string{"has not confirmed", "was forced by an administrator"}, "ordered"},
		{"ordered", func(r *arbiter.Record) {
			r.Survivor, r.Forced, r.Reason, r.ClaimedAt = arbiter.Member{ID: 0xa, Name: "a"}, true, "forced by eve\x1b", at(time.Minute)
		}, []string{`ordered a (000000000000000a) to take over ("forced by eve\x1b"), 1m0s ago`, "not carried this out", "Until then no member accepts writes"}, "was forced"},
		{"ordered, and void", func(r *arbiter.Record) {
			r.Survivor.ID, r.Forced, r.WholeGeneration, r.Reason = 0xa, true, 3, "forced by eve"
		}, []string{"The pair is whole", "forced a claim (forced by eve)", "it is void"}, "may have been lost"},
		{"silent", func(r *arbiter.Record) { r.WholeGeneration, r.WrittenAt = 3, at(10*time.Minute) }, []string{"No agent has written this record for 10m0s", "moved to another record"}, "one of the two"},
		{"alone and silent", func(r *arbiter.Record) { r.Survivor.ID, r.WrittenAt = 0xa, at(10*time.Minute) }, []string{"Nothing was written to the record for 10m0s", "twok arbiter claim"}, "new"},
		{"clock ahead", func(r *arbiter.Record) { r.WholeGeneration, r.WholeAt = 3, at(-time.Hour) }, []string{"by a clock ahead"}, "Nothing was"},
	} {
		r := base
		c.edit(&r)
		got := strings.Join(Explain(r, now), "\n")
		for _, want := range c.says {
			if !strings.Contains(got, want) {
				t.Errorf("%s: %q is not in\n%s", c.name, want, got)
			}
		}
		if strings.Contains(got, c.not) {
			t.Errorf("%s: %q is in\n%s", c.name, c.not, got)
		}
	}
}

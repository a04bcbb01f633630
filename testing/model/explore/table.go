package explore

import (
	"bytes"
	"embed"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"
)

// Case is one rule that is switched off.
type Case struct {
	Off   Switches
	Opt   Options
	Text  string // what is off, in words
	Stays string // if no schedule is known: why the rule stays
}

// Cases lists the rules that can be switched off here, in the order of the protocol.
func Cases() []Case {
	o := Options{}
	rare := Options{Rare: true}
	third := Options{Third: true}
	ops := Options{Operators: true}
	back := Options{Seeds: []string{"learner", "promoting", "returned"}}
	late := Options{Operators: true, Seeds: []string{"late"}}
	return []Case{
		{Off: without(A0), Opt: Options{Third: true, Rare: true}, Text: "a configuration takes effect before its commit is on disk",
			Stays: "etcd guarantees it, and the offline append commits its own removal on disk"},
		{Off: without(P1), Opt: o, Text: "the store accepts every compare-and-swap"},
		{Off: without(P1Nonce), Opt: o, Text: "a claim of unknown outcome counts as won if the record names this member"},
		{Off: without(P1ReadBack), Opt: o, Text: "a claim counts without being read back"},
		{Off: without(P2), Opt: o, Text: "a claim keeps the generation"},
		{Off: without(P4Gen), Opt: o, Text: "P4 (a): the token's generation"},
		{Off: without(P4Applied), Opt: back, Text: "P4 (a): the token does not have to be applied",
			Stays: "under P14, a log with the token's entry has all earlier entries. The rule guards against a token that was written in another way"},
		{Off: without(P4Names), Opt: late, Text: "P4 (a): the token's member IDs (the schedule is scripted)"},
		{Off: without(P4Term, P14Conn), Opt: late, Text: "P4 (a): the token entry's term",
			Stays: "the member IDs cover it, because an ID is never reused"},
		{Off: without(P4End, A2), Opt: rare, Text: "P4 (b): the claim's log end, on a disk that loses synced data"},
		{Off: without(P4Whole, A2), Opt: rare, Text: "P4 (b): the whole note, on a disk that loses synced data"},
		{Off: without(P4Tail), Opt: rare, Text: "the check of later operations on the token's key", Stays: "it is defense in depth, because P4 (a) checks the record's generation and P5 checks the configuration"},
		{Off: without(P5), Opt: third, Text: "only the last configuration is checked"},
		{Off: without(P5Pair), Opt: third, Text: "a third voter is ignored"},
		{Off: without(P5Log), Opt: Options{Third: true, Compaction: true}, Text: "the log need not reach back to the token's entry"},
		{Off: without(P7Lock), Opt: o, Text: "the data is read and the claim is made while etcd is running"},
		{Off: without(P7Order), Opt: o, Text: "the append comes before the compare-and-swap"},
		{Off: without(P7Own), Opt: o, Text: "a member appends after any claim that names it"},
		{Off: without(P8Term), Opt: o, Text: "the append uses the current term"},
		{Off: without(P8Truncate), Opt: o, Text: "the append drops uncommitted entries"},
		{Off: without(P10Confirm), Opt: rare, Text: "a learner is added before the first confirmation", Stays: "the confirmation is the evidence against rolled-back data (A2 broken)"},
		{Off: without(P10Index, A2), Opt: rare, Text: "the confirmation, on a disk that loses synced data"},
		{Off: without(P13), Opt: rare, Text: "the log is always kept", Stays: "a loser commits nothing above a fork, unless a claim was forced (below) or a store rolled back"},
		{Off: without(P14Leads, P14Lists), Opt: back, Text: "any member may serve the member list and write the token, and the members' local lists are not checked"},
		{Off: without(P14Leads), Opt: back, Text: "any member may serve the member list and write the token", Stays: "the leader's local list covers it"},
		{Off: without(P14Lists), Opt: back, Text: "the members' local lists are not checked",
			Stays: "a linearizable list from the leader waits until the leader has applied its log"},
		{Off: without(P14Txn, P14Conn), Opt: late, Text: "the token is written without a transaction", Stays: "the member IDs in P4 cover it"},
		{Off: without(P14Conn), Opt: late, Text: "the token's write is retried across a restart of etcd", Stays: "the member IDs in P4 cover it"},
		{Off: without(P15, A2), Opt: rare, Text: "the commit mark, on a disk that loses synced data"},
		{Off: without(P16), Opt: rare, Text: "a lone survivor does not check the record", Stays: "it guards against cloned disks and forced claims (below), which this model does not include"},
		{Off: without(A1), Opt: o, Text: "A1: the store is rolled back (no rule prevents this, and P17 reduces the risk)"},
		{Off: without(A1, P17), Opt: o, Text: "the agent does not remember the highest generation"},
		{Off: without(P19Flag), Opt: ops, Text: "the token is written during a member drain", Stays: "without it, a member drain is undone, but no write is lost"},
		{Off: without(P19Whole), Opt: ops, Text: "a member drain claims although the pair is not whole"},
		{Off: without(P19Leads), Opt: ops, Text: "the other member removes the survivor of a drain", Stays: "etcd rejects the removal at a member without a quorum, and otherwise the survivor's log contains its own removal (P5)"},
		{Off: without(P21Led), Opt: rare, Text: "a claim is given back by a member that has led"},
		{Off: without(P21Applied), Opt: rare, Text: "a claim is given back although the removal was applied", Stays: "the model's database can be rolled back with the log, but etcd's cannot"},
		{Off: without(P21Live), Opt: Options{Rare: true, Seeds: []string{"live-removal"}}, Text: "a live claim is given back, and its messages arrive after that"},
		{Off: without(P31End), Opt: Options{Seeds: []string{"live-follower"}}, Text: "the log's end is not compared after the vote"},
		{Off: without(P34), Opt: Options{Seeds: []string{"lone"}}, Text: "a claim does not require the other member's Raft note"},
		{Off: without(P34Port), Opt: Options{Seeds: []string{"lone"}}, Text: "a Raft note is written before the restarted etcd has committed an entry"},
		{Off: without(P34Absent), Opt: Options{Seeds: []string{"noted"}}, Text: "the assumption of P34: etcd starts on a stale snapshot although its agent has noted the right voters (no rule prevents this)"},
	}
}

// Row is what was found for one case.
type Row struct {
	Case
	Found *Script
	Effort
	Err error
}

// Effort is what was spent on a case without a schedule.
type Effort struct {
	States int   `json:"states"`
	Moves  int64 `json:"moves"`
}

// Name is the case's name in files and in the table.
func (c Case) Name() string { return strings.ReplaceAll(c.Off.String(), " ", "_") }

// Hunt explores a case breadth first for a third of the time, then walks at random.
func (c Case) Hunt(d time.Duration, seed int64) (r Row) {
	r.Case = c
	if c.Off.has(A2) { // such a disk breaks the promise by itself; a schedule that shows the rule is made by hand
		r, err := c.Recorded()
		r.Err = err
		return r
	}
	o := c.Opt
	o.Off = c.Off
	o.Until = time.Now().Add(d / 3)
	res, err := NewSearch(o).Run()
	r.States, r.Moves = res.States, res.Steps
	if err != nil || res.Found != nil {
		r.Found, r.Err = res.Found, err
		return r
	}
	o.Longest = 14
	until := time.Now().Add(d * 2 / 3)
	// Several walks, the shortest schedule counts.
	for n := int64(0); n < 3 && time.Now().Before(until); n++ {
		o.Until = until
		w, err := Walk{Options: o, RandSeed: seed + n}.Run()
		r.Moves += w.Steps
		if err != nil {
			r.Err = err
			return r
		}
		if w.Found != nil && (r.Found == nil || len(w.Found.Moves) < len(r.Found.Moves)) {
			r.Found = w.Found
		}
	}
	return r
}

//go:embed testdata/off_*.txt testdata/effort.json
var recorded embed.FS

// Recorded is the table's row as testdata has it: the schedule, replayed, or the effort.
func (c Case) Recorded() (r Row, err error) {
	r.Case = c
	b, err := recorded.ReadFile("testdata/off_" + c.Name() + ".txt")
	if err == nil {
		s, err := ParseScript(bytes.NewReader(b))
		if err != nil {
			return r, fmt.Errorf("%s: %w", c.Name(), err)
		}
		w, err := s.Replay(nil)
		if err != nil || w.Prop != s.Ends || s.Off != c.Off {
			return r, fmt.Errorf("the recorded schedule for %s does not replay: %v", c.Name(), err)
		}
		r.Found = &s
		return r, nil
	}
	b, err = recorded.ReadFile("testdata/effort.json")
	if err != nil {
		return r, err
	}
	all := map[string]Effort{}
	if err := json.Unmarshal(b, &all); err != nil {
		return r, err
	}
	e, ok := all[c.Name()]
	if !ok {
		return r, fmt.Errorf("neither a schedule nor an effort is recorded for %s: go run ./testing/model/explore/cmd -hunt", c.Name())
	}
	r.Effort = e
	return r, nil
}

// WriteTable prints rows as markdown.
func WriteTable(out io.Writer, rows []Row) {
	fmt.Fprintln(out, "| Rule | What is disabled | Schedule | Violates |")
	fmt.Fprintln(out, "|---|---|---|---|")
	for _, r := range rows {
		if r.Found == nil {
			why := r.Stays
			if why == "" {
				why = "not found within this effort"
			}
			fmt.Fprintf(out, "| %s | %s | no violation in %s states and %s moves: %s | |\n", r.Off, r.Text, count(int64(r.States)), count(r.Moves), why)
			continue
		}
		fmt.Fprintf(out, "| %s | %s | %d moves from *%s* (%d from the beginning) | %s |\n", r.Off, r.Text, len(r.Found.Moves), r.Found.Seed, len(r.Found.Moves)+seedLength(r.Found.Seed), r.Found.Ends)
	}
}

// seedLength is the number of moves from a new pair to a seed.
func seedLength(name string) int {
	for _, s := range seeds {
		if s.name == name && s.from != "" {
			return strings.Count(s.moves, ";") + 1 + seedLength(s.from)
		}
	}
	return 0
}

func count(n int64) string {
	switch {
	case n >= 10_000_000:
		return fmt.Sprintf("%d million", n/1_000_000)
	case n >= 10_000:
		return fmt.Sprintf("%d thousand", n/1000)
	}
	return fmt.Sprint(n)
}

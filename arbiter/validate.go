package arbiter

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
	"unicode/utf8"
)

// maxTime is the last millisecond of the year 9999, the last that RFC 3339 can write.
var maxTime = time.Date(9999, 12, 31, 23, 59, 59, 999e6, time.UTC).UnixMilli()

// Validate checks the invariants I1 to I9 of the package documentation. The error wraps ErrInvalid
// and names the field. Encode refuses, and Decode calls garbage, what Validate refuses.
func (r Record) Validate() error {
	for _, check := range []func(Record) error{
		checkIdentity, checkSurvivor, checkHistory, checkPositions,
		checkNotes, checkTimes, checkText, checkExtra, checkRaft,
	} {
		if err := check(r); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}
	return nil
}

// I1
func checkIdentity(r Record) error {
	switch {
	case !ValidToken(r.ID):
		return fmt.Errorf("id %.80q is not 1 to 64 letters, digits, '-', '_' or '.'", r.ID)
	case !ValidToken(r.Nonce):
		return fmt.Errorf("nonce %.80q is not 1 to 64 letters, digits, '-', '_' or '.'", r.Nonce)
	case r.ClaimNonce != "" && !ValidToken(r.ClaimNonce):
		return fmt.Errorf("claim_nonce %.80q is not 1 to 64 letters, digits, '-', '_' or '.'",
			r.ClaimNonce)
	case r.ClusterID == 0:
		return fmt.Errorf("no cluster_id")
	case r.Generation == 0:
		return fmt.Errorf("generation 0: a record starts at 1 or above")
	}
	return nil
}

// ValidToken says whether s may be a record ID or a nonce. The allowed characters are harmless in
// logs, file names and JSON.
func ValidToken(s string) bool {
	const allowed = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-_."
	return s != "" && len(s) <= 64 && strings.Trim(s, allowed) == ""
}

// I2
func checkSurvivor(r Record) error {
	newest, claimed := r.Newest()
	switch {
	case r.Survivor.ID == 0 && r.Survivor.Name != "":
		return fmt.Errorf("survivor %.80q has a name but no id", r.Survivor.Name)
	case r.Survivor.ID == 0 && claimed:
		return fmt.Errorf("history has claims but no survivor is named")
	case r.Survivor.ID != 0 && !claimed:
		return fmt.Errorf("survivor %s is named but history has no claim", FormatID(r.Survivor.ID))
	case claimed && newest.Survivor != r.Survivor.ID:
		return fmt.Errorf("survivor is %s but the newest claim in history is by %s",
			FormatID(r.Survivor.ID), FormatID(newest.Survivor))
	case claimed && newest.Last != r.Generation:
		return fmt.Errorf("generation is %d but the newest claim in history ends at %d",
			r.Generation, newest.Last)
	case r.Survivor.ID == 0 && (r.ClaimEnd != Position{} || r.Fork != Position{} ||
		r.Confirmed != Position{} || r.ClaimedAt != 0 || r.ClaimNonce != "" || r.Forced):
		return fmt.Errorf("a claim's details are present but no survivor is named")
	}
	return nil
}

// I3
func checkHistory(r Record) error {
	var last uint64
	n := r.HistoryCount()
	for i, e := range r.History {
		if i >= n {
			if e != (HistoryEntry{}) {
				return fmt.Errorf("history[%d] follows an unused slot", i)
			}
			continue
		}
		switch {
		case e.First == 0:
			return fmt.Errorf("history[%d] starts at generation 0", i)
		case e.First > e.Last:
			return fmt.Errorf("history[%d] covers generations %d to %d", i, e.First, e.Last)
		case e.First <= last:
			return fmt.Errorf("history[%d] starts at generation %d, not above %d where the one before ends",
				i, e.First, last)
		case e.Survivor == 0:
			return fmt.Errorf("history[%d] has no survivor", i)
		}
		last = e.Last
	}
	return nil
}

// I4
func checkPositions(r Record) error {
	half := func(p Position) bool { return (p.Index == 0) != (p.Term == 0) }
	for _, p := range []struct {
		name string
		pos  Position
	}{{"claim_end", r.ClaimEnd}, {"fork", r.Fork}, {"confirmed", r.Confirmed}} {
		if half(p.pos) {
			return fmt.Errorf("%s has index %d with term %d: both or neither",
				p.name, p.pos.Index, p.pos.Term)
		}
	}
	for i, e := range r.History {
		if half(e.Fork) {
			return fmt.Errorf("history[%d].fork has index %d with term %d: both or neither",
				i, e.Fork.Index, e.Fork.Term)
		}
	}
	if r.Confirmed == (Position{}) && r.ConfirmedAt != 0 {
		return fmt.Errorf("confirmed_at without confirmed")
	}
	return nil
}

// I5
func checkNotes(r Record) error {
	a, b := r.WholeMembers[0], r.WholeMembers[1]
	switch {
	case r.WholeGeneration == 0 && (r.WholeMembers != [2]uint64{} || r.WholeAt != 0):
		return fmt.Errorf("whole has details but no generation")
	case r.WholeGeneration > r.Generation:
		return fmt.Errorf("whole has generation %d, above the record's %d",
			r.WholeGeneration, r.Generation)
	case r.WholeGeneration != 0 && (a == 0 || b == 0 || a == b):
		return fmt.Errorf("whole does not name two members: %s and %s", FormatID(a), FormatID(b))
	case r.MarkGeneration == 0 && r.MarkIndex != 0:
		return fmt.Errorf("mark has an index but no generation")
	case r.MarkGeneration != 0 && r.MarkIndex == 0:
		return fmt.Errorf("mark has a generation but no index")
	case r.MarkGeneration > r.Generation:
		return fmt.Errorf("mark has generation %d, above the record's %d",
			r.MarkGeneration, r.Generation)
	case r.PauseFor < 0 || r.PauseFor > maxTime || r.PauseFor != 0 && !r.Pause:
		return fmt.Errorf("pause_for is %d ms, with pause %t", r.PauseFor, r.Pause)
	}
	return nil
}

// I6
func checkTimes(r Record) error {
	bad := func(ms int64) bool { return ms < 0 || ms > maxTime }
	for _, t := range []struct {
		name string
		ms   int64
	}{
		{"created_at", r.CreatedAt}, {"claimed_at", r.ClaimedAt}, {"written_at", r.WrittenAt},
		{"confirmed_at", r.ConfirmedAt}, {"whole.at", r.WholeAt},
	} {
		if bad(t.ms) {
			return fmt.Errorf("%s is %d ms, outside 1970 to 9999", t.name, t.ms)
		}
	}
	for i, e := range r.History {
		if bad(e.At) {
			return fmt.Errorf("history[%d].at is %d ms, outside 1970 to 9999", i, e.At)
		}
	}
	return nil
}

// I7
func checkText(r Record) error {
	if !utf8.ValidString(r.Survivor.Name) {
		return fmt.Errorf("survivor's name is not UTF-8")
	}
	if !utf8.ValidString(r.Reason) || !utf8.ValidString(r.Note) {
		return fmt.Errorf("reason or note is not UTF-8")
	}
	if !utf8.ValidString(r.Peers) {
		return fmt.Errorf("peers is not UTF-8")
	}
	for i, e := range r.History {
		if !utf8.ValidString(e.Name) || !utf8.ValidString(e.By) {
			return fmt.Errorf("history[%d] has a text that is not UTF-8", i)
		}
	}
	return nil
}

// I8
func checkExtra(r Record) error {
	if err := canonicalExtra(r.Extra, recordFields); err != nil {
		return fmt.Errorf("extra: %w", err)
	}
	for i, e := range r.History {
		if err := canonicalExtra(e.Extra, entryFields); err != nil {
			return fmt.Errorf("history[%d].extra: %w", i, err)
		}
	}
	return nil
}

// I9
func checkRaft(r Record) error {
	first, second := r.Raft[0], r.Raft[1]
	switch {
	case first.Member == 0 && r.Raft != [2]RaftNote{}, second.Member == 0 && second.Etcd != 0:
		return fmt.Errorf("raft has a note without a member")
	case second.Member != 0 && second.Member == first.Member:
		return fmt.Errorf("raft has two notes of %s", FormatID(first.Member))
	}
	return nil
}

// Only the names of these fields are used.
var recordFields, entryFields = new(Record).fields(), new(HistoryEntry).fields()

func canonicalExtra(extra string, fields []known) error {
	if extra == "" {
		return nil
	}
	n, err := parseJSON([]byte(extra))
	if err != nil {
		return err
	}
	if n.kind != kindObject || len(n.fields) == 0 {
		return fmt.Errorf("not an object with fields")
	}
	for _, f := range n.fields {
		if slices.ContainsFunc(fields, func(k known) bool { return k.name == f.name }) {
			return fmt.Errorf("field %q is a known one", f.name)
		}
	}
	if c := string(appendCanonical(nil, n)); c != extra {
		return fmt.Errorf("not canonical: want %.200s", c)
	}
	return nil
}

// notes is the room for what later swaps add without calling Fit: confirmation, whole note, mark.
const notes = 400

// Fit returns r with the texts that are for people only made valid UTF-8 and cut: the reason to
// MaxReason bytes, the survivor's name to MaxName, the note to MaxNote, and those of the history to
// MaxBy; the last two are kept as far as there is room, of the newest claims first. A fitted record
// without Extra and with numbers below 10^14 always encodes.
//
// A reason of up to 128 bytes stays whole while the record has room, because stored records have
// such reasons.
func Fit(r Record) Record {
	r.Reason = fitText(r.Reason, math.MaxInt)
	r.Survivor.Name = fitText(r.Survivor.Name, MaxName)
	texts, note, peers := r.History, r.Note, r.Peers
	r.Note, r.Peers = "", ""
	for i := range r.History {
		r.History[i].Name, r.History[i].By = "", ""
	}
	room := MaxSize - notes - len(appendRecord(r))
	if room < 0 || r.Reason != fitText(r.Reason, storedReason) {
		r.Reason = fitText(r.Reason, MaxReason)
		room = MaxSize - notes - len(appendRecord(r))
	}
	keep := func(key, text string, limit int) string {
		text = fitText(text, limit)
		if text == "" {
			return ""
		}
		room -= len(appendString(nil, text)) + len(key)
		if room < 0 {
			return ""
		}
		return text
	}
	if fitText(peers, MaxPeers) == peers { // half a URL is of no use
		r.Peers = keep(`"peers":,`+"\n", peers, MaxPeers)
	}
	r.Note = keep(`"note":,`+"\n", note, MaxNote)
	for i := HistoryLen - 1; i >= 0; i-- { // the newest first
		r.History[i].By = keep(`"by":,`, texts[i].By, MaxBy)
		r.History[i].Name = keep(`"name":,`, texts[i].Name, MaxBy)
	}
	return r
}

func fitText(s string, limit int) string {
	s = strings.ToValidUTF8(s, "?")
	s = strings.Map(func(c rune) rune {
		if c < ' ' || c == 0x7f || c == 0x2028 || c == 0x2029 {
			return ' ' // would cost six bytes each when escaped
		}
		return c
	}, s)
	if len(s) > limit {
		s = strings.ToValidUTF8(s[:limit], "") // not through the middle of a rune
	}
	for len(appendString(nil, s))-len(`""`) > limit { // quotes and backslashes are escaped
		_, size := utf8.DecodeLastRuneInString(s)
		s = s[:len(s)-size]
	}
	return s
}

package arbiter

import (
	"fmt"
	"strconv"
	"time"
)

const (
	// Format and FormatVersion mark an encoded record.
	Format        = "twok-record"
	FormatVersion = 1

	// MaxSize is the largest encoded record, in bytes. It leaves every store room, whatever it adds.
	MaxSize = 4095

	// MaxReason, MaxName, MaxNote and MaxBy are the lengths, in encoded bytes, to which Fit cuts the
	// texts. MaxBy applies to each text in the history.
	MaxReason = 88
	MaxNote   = 240
	MaxName   = 64
	MaxBy     = 40

	// MaxPeers is the length, in encoded bytes, above which Fit leaves Peers out.
	MaxPeers = 400

	// storedReason is the longest reason that any release has stored.
	storedReason = 128

	// maxForeign bounds what Decode parses to tell garbage from foreign.
	maxForeign = 64 << 10

	timeLayout = "2006-01-02T15:04:05.000Z07:00"
)

// Encode writes a record in the format of the package documentation: the same
// record always gives the same bytes, and Decode gives the record back. The
// error is ErrInvalid or ErrTooLarge, with the reason.
func Encode(r Record) ([]byte, error) {
	if err := r.Validate(); err != nil {
		return nil, fmt.Errorf("encode the record: %w", err)
	}
	b := appendRecord(r)
	if len(b) > MaxSize {
		return nil, fmt.Errorf("encode the record: %w: %d bytes, at most %d; "+
			"reason has %d, the survivor's name %d, unknown fields %d",
			ErrTooLarge, len(b), MaxSize, len(r.Reason), len(r.Survivor.Name), extraSize(r))
	}
	// Nothing is written that could not be read again.
	if back, err := Decode(b); err != nil || back != r {
		return nil, fmt.Errorf("encode the record: %w: it does not survive an encoding round trip (%v)",
			ErrInvalid, err)
	}
	return b, nil
}

// appendRecord encodes a record whose Extra fields are valid.
func appendRecord(r Record) []byte {
	b := append(make([]byte, 0, 1<<10), "{\n"...)
	return append(appendFields(b, ",\n", r.fields(), r.Extra), "\n}\n"...)
}

func extraSize(r Record) int {
	n := len(r.Extra)
	for _, e := range r.History {
		n += len(e.Extra)
	}
	return n
}

// known is a field that this version knows, and where its value is. Encode leaves out what is zero.
type known struct {
	name string
	at   any // one of the types of appendValue
}

type (
	hexID  uint64  // is written as FormatID does
	millis int64   // is written as a time
	minor  uint32  // is written like "3.6"
	object []known // has no further fields
)

// fields are those of a record, in the order in which they are written. All others live in Extra.
func (r *Record) fields() []known {
	format, version := Format, uint64(FormatVersion) // checkFormat reads them
	return []known{
		{"format", &format},
		{"version", &version},
		{"id", &r.ID},
		{"cluster_id", (*hexID)(&r.ClusterID)},
		{"generation", &r.Generation},
		{"survivor", object{{"id", (*hexID)(&r.Survivor.ID)}, {"name", &r.Survivor.Name}}},
		{"nonce", &r.Nonce},
		{"claim_nonce", &r.ClaimNonce},
		{"reason", &r.Reason},
		{"created_at", (*millis)(&r.CreatedAt)},
		{"claimed_at", (*millis)(&r.ClaimedAt)},
		{"written_at", (*millis)(&r.WrittenAt)},
		{"claim_end", r.ClaimEnd.object()},
		{"fork", r.Fork.object()},
		{"confirmed", r.Confirmed.object()},
		{"confirmed_at", (*millis)(&r.ConfirmedAt)},
		{"whole", object{
			{"generation", &r.WholeGeneration}, {"members", &r.WholeMembers}, {"at", (*millis)(&r.WholeAt)},
		}},
		{"mark", object{{"generation", &r.MarkGeneration}, {"index", &r.MarkIndex}}},
		{"drain", &r.Drain},
		{"leaving", (*hexID)(&r.Leaving)},
		{"hand_over", &r.HandOver},
		{"pause", &r.Pause},
		{"pause_for", &r.PauseFor},
		{"forced", &r.Forced},
		{"note", &r.Note},
		{"peers", &r.Peers},
		{"raft", &r.Raft},
		{"history", &r.History},
	}
}

// Flags returns the record's flags by their encoded names.
func (r *Record) Flags() map[string]*bool {
	flags := map[string]*bool{}
	for _, f := range r.fields() {
		if flag, ok := f.at.(*bool); ok {
			flags[f.name] = flag
		}
	}
	return flags
}

// fields lists the known fields of a history entry, in the order in which they are written.
func (e *HistoryEntry) fields() []known {
	return []known{
		{"first", &e.First},
		{"last", &e.Last},
		{"survivor", (*hexID)(&e.Survivor)},
		{"name", &e.Name},
		{"fork", e.Fork.object()},
		{"forced", &e.Forced},
		{"by", &e.By},
		{"at", (*millis)(&e.At)},
	}
}

func (n *RaftNote) object() object {
	return object{{"id", (*hexID)(&n.Member)}, {"etcd", (*minor)(&n.Etcd)}}
}

func (v minor) String() string { return fmt.Sprintf("%d.%d", v>>16, v&0xffff) }

func (p *Position) object() object { return object{{"index", &p.Index}, {"term", &p.Term}} }

// appendFields appends the fields that are not zero, and then those of extra, which is empty or a
// canonical object that Validate has checked.
func appendFields(b []byte, sep string, fields []known, extra string) []byte {
	before := ""
	for _, f := range fields {
		if with := appendValue(append(b, before+`"`+f.name+`":`...), f.at); with != nil {
			b, before = with, sep
		}
	}
	if extra == "" {
		return b
	}
	n, err := parseJSON([]byte(extra))
	if err != nil {
		panic(err)
	}
	for _, f := range sortedFields(n.fields) {
		b = append(appendString(append(b, before...), f.name), ':')
		b, before = appendCanonical(b, f.value), sep
	}
	return b
}

// appendValue appends the value that at points to. It returns nil if that value is zero.
func appendValue(b []byte, at any) []byte {
	switch v := at.(type) {
	case *string:
		if *v != "" {
			return appendString(b, *v)
		}
	case *bool:
		if *v {
			return append(b, "true"...)
		}
	case *uint64:
		if *v != 0 {
			return strconv.AppendUint(b, *v, 10)
		}
	case *int64:
		if *v != 0 {
			return strconv.AppendInt(b, *v, 10)
		}
	case *hexID:
		if *v != 0 {
			return appendString(b, FormatID(uint64(*v)))
		}
	case *millis:
		if *v != 0 {
			return appendString(b, formatTime(int64(*v)))
		}
	case *minor:
		if *v != 0 {
			return appendString(b, v.String())
		}
	case *[2]RaftNote:
		if v[0].Member == 0 {
			break
		}
		b = appendValue(append(b, '['), v[0].object())
		if v[1].Member != 0 {
			b = appendValue(append(b, ','), v[1].object())
		}
		return append(b, ']')
	case object:
		if with := appendFields(append(b, '{'), ",", v, ""); len(with) > len(b)+1 {
			return append(with, '}')
		}
	case *[2]uint64:
		if *v != [2]uint64{} {
			return fmt.Appendf(b, `["%s","%s"]`, FormatID(v[0]), FormatID(v[1]))
		}
	case *[HistoryLen]HistoryEntry:
		before := "[\n"
		for i := range v {
			if v[i] == (HistoryEntry{}) {
				break
			}
			b = append(append(b, before...), '{')
			b = append(appendFields(b, ",", v[i].fields(), v[i].Extra), '}')
			before = ",\n"
		}
		if v[0] != (HistoryEntry{}) {
			return append(b, "\n]"...)
		}
	default:
		panic(fmt.Sprintf("a record has no %T", at))
	}
	return nil
}

func formatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format(timeLayout) }

package lostwrites

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"

	"twok/internal/ui"
	"twok/walsurgery"
)

// What `twok lost-writes --json` prints: docs/formats.md. Keys and values are base64, since
// JSON strings hold no arbitrary bytes; "…_text" repeats what is printable. Positions and revisions
// are numbers, IDs hexadecimal text.
type (
	// Report is the whole object.
	Report struct {
		Version  int                 `json:"version"` // 1
		Dir      string              `json:"dir"`
		Member   ui.HexID            `json:"member"`
		Cluster  ui.HexID            `json:"cluster"`
		Fork     forkJSON            `json:"fork"`
		Applied  uint64              `json:"applied"`
		Commit   uint64              `json:"committed"`
		First    walsurgery.Position `json:"first"`
		Last     walsurgery.Position `json:"last"`
		Alone    bool                `json:"alone"`
		Compact  int64               `json:"compacted_revision"`
		Compared bool                `json:"compared"`
		Leases   []leaseJSON         `json:"leases"`
		Events   []eventJSON         `json:"events"`
		Unknown  []unknownJSON       `json:"unknown"`
		Notes    []string            `json:"notes"`
		Changes  []changeJSON        `json:"changes,omitempty"` // WriteJSON adds these two, even if empty
		Keys     []keyJSON           `json:"keys,omitempty"`
	}
	forkJSON struct {
		Index    uint64              `json:"index"` // the highest fork
		LowIndex uint64              `json:"low_index"`
		Other    walsurgery.Position `json:"other"`
		Source   string              `json:"source"`
		Exact    bool                `json:"exact"`
		// The revision at the fork lies between them; equal where it is known.
		LowRevision  int64 `json:"low_revision"`
		HighRevision int64 `json:"high_revision"`
	}
	changeJSON struct {
		Revision       int64      `json:"revision"`
		Sub            int64      `json:"sub"`
		Index          uint64     `json:"index,omitempty"`
		Op             string     `json:"op"` // put or delete
		Key            []byte     `json:"key"`
		KeyText        *string    `json:"key_text,omitempty"`
		New            *valueJSON `json:"new,omitempty"`
		Old            stateJSON  `json:"old"`
		Certainty      string     `json:"certainty"`
		MayPredateFork bool       `json:"may_predate_fork"`
		// FromLog would mark a compacted change that was rebuilt from the WAL. Every change is read
		// from the database, and such entries are in Unknown.
		FromLog bool `json:"from_log"`
	}
	// valueJSON is a key with a value.
	valueJSON struct {
		Mod     int64    `json:"mod_revision"`
		Create  int64    `json:"create_revision,omitempty"`
		Version int64    `json:"version,omitempty"`
		Lease   ui.HexID `json:"lease"`
		Bytes   int      `json:"bytes"`
		Value   []byte   `json:"value,omitzero"`
		Text    *string  `json:"value_text,omitempty"`
		// Cut says that Value holds only the beginning of the value.
		Cut bool `json:"cut,omitempty"`
	}
	// stateJSON is a key at some moment: not known, absent, or there.
	stateJSON struct {
		Known bool       `json:"known"`
		Is    *valueJSON `json:"is,omitempty"`
	}
	keyJSON struct {
		Key            []byte     `json:"key"`
		KeyText        *string    `json:"key_text,omitempty"`
		Changes        int        `json:"changes"`
		Revision       int64      `json:"revision"`
		AtFork         stateJSON  `json:"at_fork"`
		Lost           stateJSON  `json:"lost"`
		Now            *stateJSON `json:"now,omitempty"`
		Status         string     `json:"status"` // not-compared, lost, same, superseded
		Certainty      string     `json:"certainty"`
		MayPredateFork bool       `json:"may_predate_fork"`
		Presumed       bool       `json:"deleted_by_what_is_unknown"`
		Internal       bool       `json:"internal"`
	}
	unknownJSON struct {
		Revision int64  `json:"revision,omitempty"`
		Index    uint64 `json:"index"`
		What     string `json:"what"`
	}
	leaseJSON struct {
		ID  ui.HexID `json:"id"`
		TTL int64    `json:"ttl"` // seconds, 0: not known any more
	}
	eventJSON struct {
		Index          uint64 `json:"index"`
		Term           uint64 `json:"term"`
		Kind           string `json:"kind"`
		Detail         string `json:"detail"`
		Certainty      string `json:"certainty"`
		MayPredateFork bool   `json:"may_predate_fork"`
	}
)

// printableText is b as text, if it can be read as such.
func printableText(b []byte) *string {
	if !utf8.Valid(b) {
		return nil
	}
	s := string(b)
	for _, r := range s {
		if !unicode.IsPrint(r) && r != '\n' && r != '\t' {
			return nil
		}
	}
	return &s
}

func (l *Listing) stateToJSON(s State) (stateJSON, error) {
	out := stateJSON{Known: s.Known}
	if !s.Exists {
		return out, nil
	}
	v, err := s.Value.Bytes()
	if err != nil {
		return out, err
	}
	out.Is = &valueJSON{Mod: s.Mod, Create: s.Create, Version: s.Version,
		Lease: ui.HexID(s.Lease), Bytes: len(v)}
	l.addValue(out.Is, v)
	return out, nil
}

// addValue adds a value, or its beginning, if values were asked for.
func (l *Listing) addValue(to *valueJSON, value []byte) {
	if l.ShowValues {
		to.Value = append([]byte{}, value...) // an empty value is shown too
		to.Text = printableText(value)
		to.Cut = len(value) < to.Bytes
	}
}

// WriteJSON prints a [Report]. It writes the two long lists last, item by item, so that values need
// not fit into memory.
func (l *Listing) WriteJSON(out io.Writer) error {
	r := Report{Version: 1, Dir: l.Dir,
		Member: ui.HexID(l.Member), Cluster: ui.HexID(l.Cluster),
		Fork: forkJSON{Index: l.Fork.High, LowIndex: l.Fork.Low, Other: l.Fork.Other,
			Source: l.Fork.Source, Exact: l.Fork.Low == l.Fork.High,
			LowRevision: l.LowRevision, HighRevision: l.HighRevision},
		Applied: l.Applied, Commit: l.Committed, First: l.First, Last: l.Last, Alone: l.Alone,
		Compact: l.Compacted,
		Leases:  []leaseJSON{}, Events: []eventJSON{}, Notes: append([]string{}, l.Notes...)}
	for _, k := range l.Keys {
		r.Compared = r.Compared || k.Status != NotCompared
	}
	r.Unknown = make([]unknownJSON, len(l.Unknown))
	for i, u := range l.Unknown {
		r.Unknown[i] = unknownJSON(u)
	}
	for _, x := range l.Leases {
		r.Leases = append(r.Leases, leaseJSON{ui.HexID(x.ID), x.TTL})
	}
	for _, e := range l.Events {
		r.Events = append(r.Events, eventJSON{e.Index, e.Term, e.Kind, e.Detail,
			e.Certainty.String(), e.MayPredateFork})
	}
	head, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	w := bufio.NewWriter(out) // keeps its first error
	w.Write(bytes.TrimSuffix(head, []byte("\n}")))
	if err := writeList(w, "changes", l.Changes, l.changeToJSON); err != nil {
		return err
	}
	if err := writeList(w, "keys", l.Keys, l.keyToJSON); err != nil {
		return err
	}
	w.WriteString("\n}\n")
	return w.Flush()
}

// writeList writes an array as one more field of an open JSON object.
func writeList[T, J any](w *bufio.Writer, name string, items []T,
	convert func(T) (J, error)) error {
	fmt.Fprintf(w, ",\n  %q: [", name)
	separator := "\n    "
	end := "]"
	for _, item := range items {
		x, err := convert(item)
		if err != nil {
			return err
		}
		b, err := json.MarshalIndent(x, "    ", "  ")
		if err != nil {
			return err
		}
		w.WriteString(separator)
		if _, err := w.Write(b); err != nil {
			return err
		}
		separator = ",\n    "
		end = "\n  ]"
	}
	_, err := w.WriteString(end)
	return err
}

func (l *Listing) changeToJSON(c Change) (changeJSON, error) {
	out := changeJSON{Revision: c.Revision, Sub: c.Sub, Index: c.Index, Op: "delete", Key: c.Key,
		KeyText:   printableText(c.Key),
		Certainty: c.Certainty.String(), MayPredateFork: c.MayPredateFork}
	var err error
	out.Old, err = l.stateToJSON(c.Old)
	if err != nil || c.Delete {
		return out, err
	}
	out.Op = "put"
	n, err := l.stateToJSON(State{Known: true, Exists: true, Mod: c.Revision, Create: c.Create,
		Version: c.Version, Lease: c.Lease, Value: c.Value})
	out.New = n.Is
	return out, err
}

func (l *Listing) keyToJSON(k Key) (keyJSON, error) {
	out := keyJSON{Key: k.Key, KeyText: printableText(k.Key), Changes: k.Changes,
		Revision: k.Revision, Status: k.Status.String(),
		Certainty: k.Certainty.String(), MayPredateFork: k.MayPredateFork,
		Presumed: k.Presumed, Internal: k.Internal}
	var err error
	out.AtFork, err = l.stateToJSON(k.AtFork)
	if err != nil {
		return out, err
	}
	out.Lost, err = l.stateToJSON(k.Lost)
	if err != nil {
		return out, err
	}
	if now := k.Now; now != nil {
		out.Now = &stateJSON{Known: true}
		if now.Exists {
			out.Now.Is = &valueJSON{Mod: now.Mod, Create: now.Create, Lease: ui.HexID(now.Lease),
				Bytes: now.Len}
			l.addValue(out.Now.Is, now.Value)
		}
	}
	return out, nil
}

package arbiter

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Decode reads a record. The error is one of ErrEmpty, ErrWhitespace,
// ErrGarbage, ErrForeign and ErrFuture, with the place and the reason. White
// space and the order of fields do not matter; everything else does.
func Decode(data []byte) (Record, error) {
	switch {
	case len(data) == 0:
		return Record{}, fmt.Errorf("decode the record: %w", ErrEmpty)
	case len(bytes.TrimSpace(data)) == 0:
		return Record{}, fmt.Errorf("decode the record: %w: %d bytes", ErrWhitespace, len(data))
	case len(data) > maxForeign:
		return Record{}, fmt.Errorf("decode the record: %w: %d bytes, a record has at most %d",
			ErrGarbage, len(data), MaxSize)
	}
	n, err := parseJSON(data)
	if err != nil {
		return Record{}, fmt.Errorf("decode the record: %w: %w; it begins %.40q", ErrGarbage, err, data)
	}
	if err := checkFormat(n); err != nil {
		return Record{}, fmt.Errorf("decode the record: %w", err)
	}
	if len(data) > MaxSize {
		return Record{}, fmt.Errorf("decode the record: %w: %d bytes, a record has at most %d",
			ErrGarbage, len(data), MaxSize)
	}
	d, r := &decoder{}, Record{}
	d.object("", n, r.fields(), &r.Extra)
	if d.err == nil {
		d.err = r.Validate()
	}
	if d.err != nil {
		return Record{}, fmt.Errorf("decode the record: %w: %w", ErrGarbage, d.err)
	}
	return r, nil
}

// checkFormat tells records of this version from newer ones and from no record.
func checkFormat(n node) error {
	if n.kind != kindObject {
		return fmt.Errorf("%w: it is %s", ErrForeign, n.kind)
	}
	var format, version *node
	for i, f := range n.fields {
		switch f.name {
		case "format":
			format = &n.fields[i].value
		case "version":
			version = &n.fields[i].value
		}
	}
	switch {
	case format == nil:
		return fmt.Errorf("%w: no field \"format\"", ErrForeign)
	case format.kind != kindString || format.text != Format:
		return fmt.Errorf("%w: format is %.40q", ErrForeign, format.text)
	case version == nil:
		return fmt.Errorf("%w: no field \"version\"", ErrGarbage)
	case version.kind != kindNumber || strings.Trim(version.text, "0123456789") != "" ||
		version.text == "0":
		return fmt.Errorf("%w: version is %.40q, not a positive integer", ErrGarbage, version.text)
	case version.text != strconv.Itoa(FormatVersion):
		return fmt.Errorf("%w: version %.40s, this twok supports %d; upgrade it",
			ErrFuture, version.text, FormatVersion)
	}
	return nil
}

// decoder keeps the first error.
type decoder struct{ err error }

func (d *decoder) fail(format string, args ...any) {
	if d.err == nil {
		d.err = fmt.Errorf(format, args...)
	}
}

func (d *decoder) is(path string, n node, k kind) bool {
	if n.kind != k {
		d.fail("%s is %s, not %s", path, n.kind, k)
	}
	return n.kind == k
}

// object reads the known fields. All others go into extra, or are an error if extra is nil.
func (d *decoder) object(path string, n node, fields []known, extra *string) {
	if !d.is(path, n, kindObject) {
		return
	}
	var others []field
	for _, f := range n.fields {
		i := slices.IndexFunc(fields, func(k known) bool { return k.name == f.name })
		switch {
		case i >= 0:
			d.value(strings.TrimPrefix(path+"."+f.name, "."), f.value, fields[i].at)
		case extra == nil:
			d.fail("%s has the unknown field %.80q", path, f.name)
		default:
			others = append(others, f)
		}
	}
	if len(others) > 0 {
		*extra = string(appendCanonical(nil, node{kind: kindObject, fields: others}))
	}
}

func (d *decoder) value(path string, n node, at any) {
	switch v := at.(type) {
	case *string:
		d.is(path, n, kindString)
		*v = n.text
	case *bool:
		d.is(path, n, kindBool)
		*v = n.text == "true"
	case *uint64:
		*v = d.number(path, n)
	case *int64:
		*v = int64(d.number(path, n))
	case *hexID:
		*v = hexID(d.id(path, n))
	case *millis:
		if !d.is(path, n, kindString) {
			return
		}
		t, err := time.Parse(timeLayout, n.text)
		if err != nil || formatTime(t.UnixMilli()) != n.text {
			d.fail("%s is %.40q, not a time like %q", path, n.text, formatTime(0))
		}
		*v = millis(t.UnixMilli())
	case *minor:
		var major, rest uint16
		_, err := fmt.Sscanf(n.text, "%d.%d", &major, &rest)
		*v = minor(major)<<16 | minor(rest)
		if d.is(path, n, kindString) && (err != nil || *v == 0 || v.String() != n.text) {
			d.fail("%s is %.40q, not a version like \"3.6\"", path, n.text)
		}
	case *[2]RaftNote:
		if d.is(path, n, kindArray) && len(n.items) > len(v) {
			d.fail("%s has %d notes, the limit is %d", path, len(n.items), len(v))
			return
		}
		for i, note := range n.items {
			at := fmt.Sprintf("%s[%d]", path, i)
			d.object(at, note, v[i].object(), nil)
			if v[i].Member == 0 {
				d.fail("%s has no id", at)
			}
		}
	case object:
		d.object(path, n, v, nil)
	case *[2]uint64:
		if d.is(path, n, kindArray) && len(n.items) != len(v) {
			d.fail("%s has %d members, not %d", path, len(n.items), len(v))
		} else {
			for i, m := range n.items {
				v[i] = d.id(fmt.Sprintf("%s[%d]", path, i), m)
			}
		}
	case *[HistoryLen]HistoryEntry:
		if d.is(path, n, kindArray) && len(n.items) > len(v) {
			d.fail("%s has %d entries, the limit is %d", path, len(n.items), len(v))
			return
		}
		for i, e := range n.items {
			at := fmt.Sprintf("%s[%d]", path, i)
			d.object(at, e, v[i].fields(), &v[i].Extra)
			if v[i] == (HistoryEntry{}) {
				d.fail("%s is empty", at)
			}
		}
	}
}

func (d *decoder) number(path string, n node) uint64 {
	if !d.is(path, n, kindNumber) {
		return 0
	}
	u, err := strconv.ParseUint(n.text, 10, 64)
	if err != nil {
		d.fail("%s is %.40s, not an unsigned integer below 2^64", path, n.text)
	}
	return u
}

func (d *decoder) id(path string, n node) uint64 {
	if !d.is(path, n, kindString) {
		return 0
	}
	id, err := ParseID(n.text)
	if err != nil {
		d.fail("%s: %w", path, err)
	}
	return id
}

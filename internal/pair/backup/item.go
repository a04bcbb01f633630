package backup

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"twok/arbiter"
)

// Folder is the kind of an object.
type Folder string

// The folders of a store.
const (
	Snapshots Folder = "snapshots"
	Log       Folder = "log"
)

// Position is an entry of the Raft log.
type Position struct {
	Index, Term uint64
	// Sum is a checksum of the entry, because a member whose disk was rolled back can use an index and
	// a term twice. Zero: the entry was not at hand.
	Sum uint32
}

// Is says whether two positions are the same entry, as far as that is known.
func (p Position) Is(q Position) bool {
	return p.Index == q.Index && p.Term == q.Term && (p.Sum == q.Sum || p.Sum == 0 || q.Sum == 0)
}

// Compare is Raft's order of two logs by their ends.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index))
}

// Origin is who has written an object.
type Origin struct {
	Pair       string // see PairOf
	Generation uint64 // of the record
	Member     uint64
}

// PairOf is the name under which the pair of a record keeps its backups. A clone has a record of
// its own, and so never touches them. That holds even if it has recreated a "lost" record under the
// same ID, because the name ends with a hash of the time of creation.
func PairOf(rec arbiter.Record) string {
	created := sha256.Sum256(strconv.AppendInt(nil, rec.CreatedAt, 10))
	return familyOf(rec.ID) + hex.EncodeToString(created[:3])
}

func familyOf(recordID string) string {
	sum := sha256.Sum256([]byte(recordID))
	return hex.EncodeToString(sum[:4])
}

// IsOf says whether the writer's record has this ID.
func (o Origin) IsOf(recordID string) bool { return strings.HasPrefix(o.Pair, familyOf(recordID)) }

// PairToRead is PairOf, unless that has no items because the record was recreated just now, or only
// its ID is known. It is then the pair that has had this ID before, if there is exactly one.
func PairToRead(items []Item, rec arbiter.Record) (string, error) {
	var pairs []string
	for _, it := range items {
		if it.IsOf(rec.ID) && !slices.Contains(pairs, it.Pair) {
			pairs = append(pairs, it.Pair)
		}
	}
	switch own := PairOf(rec); {
	case len(pairs) == 0 || slices.Contains(pairs, own):
		return own, nil
	case len(pairs) == 1:
		return pairs[0], nil
	}
	return "", fmt.Errorf("the store has backups of several pairs with this record's ID: %q", pairs)
}

// Item is an object, as its name describes it.
type Item struct {
	Folder Folder
	Time   time.Time // by the writer's clock. It is for people and for the schedule.
	Origin
	// After is the entry before a segment's first one.
	After Position
	// End is a segment's last entry. A snapshot has applied this entry, and perhaps later ones.
	End Position
	// Revision is etcd's at End. Zero in a segment: it is not known, so End is no checkpoint.
	Revision int64
	KeyID    string
	Size     int64 // as it was written
	// Stored is the size that the store has shown. It is no part of the name.
	Stored int64
}

const (
	timeFormat = "20060102T150405.000Z"
	suffix     = ".zst.age"
	// The fields of a name after its time and before its size. No number of a name is padded.
	fields = "%s g%d m%x a%d-%d-%x e%d-%d-%x r%d k%s"
)

// ID is how a person names a snapshot.
func (it Item) ID() string { return it.Time.UTC().Format(timeFormat) }

// Label is how a message names an item.
func (it Item) Label() string { return string(it.Folder) + "/" + it.ID() }

// stem is the name without the size, which is known only when the content is complete.
func (it Item) stem() string {
	text := fmt.Sprintf(fields, it.Pair, it.Generation, it.Member, it.After.Index, it.After.Term,
		it.After.Sum, it.End.Index, it.End.Term, it.End.Sum, it.Revision, it.KeyID)
	return it.Label() + "_" + strings.ReplaceAll(text, " ", "_")
}

// Name is that of the object.
func (it Item) Name() string { return fmt.Sprintf("%s_b%d%s", it.stem(), it.Size, suffix) }

// parseName is false for an object that twok has not written.
func parseName(name string) (it Item, ok bool) {
	folder, file, _ := strings.Cut(name, "/")
	stamp, rest, _ := strings.Cut(file, "_")
	it.Folder = Folder(folder)
	var timeErr error
	it.Time, timeErr = time.Parse(timeFormat, stamp)
	_, err := fmt.Sscanf(strings.ReplaceAll(rest, "_", " "), fields+" b%d", &it.Pair, &it.Generation,
		&it.Member, &it.After.Index, &it.After.Term, &it.After.Sum, &it.End.Index, &it.End.Term,
		&it.End.Sum, &it.Revision, &it.KeyID, &it.Size)
	return it, timeErr == nil && err == nil && it.Name() == name
}

// IsWhole says whether the store has as many bytes as were written.
func (it Item) IsWhole() bool { return it.Stored == it.Size }

// Compare orders the items of one pair by how new their data are. A clock decides only between
// equal data.
func (it Item) Compare(other Item) int {
	return cmp.Or(cmp.Compare(it.Generation, other.Generation), it.End.Compare(other.End),
		it.Time.Compare(other.Time))
}

// Select returns the items that pass a test.
func Select(items []Item, passes func(Item) bool) (selected []Item) {
	for _, it := range items {
		if passes(it) {
			selected = append(selected, it)
		}
	}
	return selected
}

// OfPair returns the items of one pair.
func OfPair(items []Item, pair string) []Item {
	return Select(items, func(it Item) bool { return it.Pair == pair })
}

// WholeSnapshots returns the snapshots that the store has in full.
func WholeSnapshots(items []Item) []Item {
	return Select(items, func(it Item) bool { return it.Folder == Snapshots && it.IsWhole() })
}

// Named returns what a person's name for a backup stands for: a snapshot, all items of a pair, or a
// segment with the later ones that it would leave without a base.
func Named(items []Item, name string) []Item {
	i := slices.IndexFunc(items, func(it Item) bool {
		return name == it.Label() || it.Folder == Snapshots && name == it.ID()
	})
	if i < 0 {
		return OfPair(items, name)
	}
	if items[i].Folder == Snapshots {
		return items[i : i+1]
	}
	return Select(OfPair(items[i:], items[i].Pair), func(it Item) bool { return it.Folder == Log })
}

// IsID says whether a text has the form of [Item.ID].
func IsID(text string) bool {
	_, err := time.Parse(timeFormat, text)
	return err == nil
}

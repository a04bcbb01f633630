package arbiter

import (
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"strconv"
)

// HistoryCount is how many places of History are used.
func (r Record) HistoryCount() int {
	for i, e := range r.History {
		if e == (HistoryEntry{}) {
			return i
		}
	}
	return HistoryLen
}

// Newest returns the newest claim in History; false if there was none.
func (r Record) Newest() (HistoryEntry, bool) {
	n := r.HistoryCount()
	if n == 0 {
		return HistoryEntry{}, false
	}
	return r.History[n-1], true
}

// Named returns r with the survivor's name in the history too. People need the name because a
// member gets a new ID with each return.
func (r Record) Named() Record {
	if n := r.HistoryCount(); n > 0 {
		r.History[n-1].Name = r.Survivor.Name
	}
	return Fit(r)
}

// Names says whether the record names this member as the survivor: by ID alone (F17).
func (r Record) Names(memberID uint64) bool {
	return memberID != 0 && r.Survivor.ID == memberID
}

// FormatID writes a member or cluster ID in 16 hex digits.
func FormatID(id uint64) string { return fmt.Sprintf("%016x", id) }

// KnownID is FormatID, but empty for zero, which stands for an ID that is not known.
func KnownID(id uint64) string {
	if id == 0 {
		return ""
	}
	return FormatID(id)
}

// ParseID reads what FormatID wrote, and nothing else.
func ParseID(s string) (uint64, error) {
	id, err := strconv.ParseUint(s, 16, 64)
	if err != nil || FormatID(id) != s {
		return 0, fmt.Errorf("%.40q is not an ID of 16 lower-case hex digits", s)
	}
	return id, nil
}

// NewID returns a fresh record ID (P3): 128 random bits in hex.
func NewID() string { return NewNonce() }

// NewNonce returns a fresh nonce for one swap (P1): 128 random bits in hex.
func NewNonce() string {
	var b [16]byte
	rand.Read(b[:]) // never fails: it ends the program instead (crypto/rand)
	return hex.EncodeToString(b[:])
}

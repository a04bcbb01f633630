package ui

import (
	"strconv"
)

// HexID prints an ID as etcd does; JSON numbers would lose digits.
type HexID uint64

// String implements fmt.Stringer.
func (h HexID) String() string { return strconv.FormatUint(uint64(h), 16) }

// MarshalText writes the ID as String does.
func (h HexID) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText reads what MarshalText wrote.
func (h *HexID) UnmarshalText(b []byte) error {
	id, err := strconv.ParseUint(string(b), 16, 64)
	*h = HexID(id)
	return err
}

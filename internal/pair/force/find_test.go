package force

import (
	"testing"

	"twok/arbiter"
)

func TestMemberByDecimalID(t *testing.T) {
	rec := arbiter.Record{WholeMembers: [2]uint64{0x8e9e05c52164694d, 0x11}}
	for want, id := range map[string]uint64{
		"10276657743932975437": 0x8e9e05c52164694d, "0X8E9E05C52164694D": 0x8e9e05c52164694d,
		"17": 0x11, "11": 0x11, "1234567890123456": 0x1234567890123456, "12": 0,
	} {
		if m, _, err := find(rec, nil, Local{}, want); m.ID != id || (err == nil) != (id != 0) {
			t.Errorf("%s: %x, %v; want %x", want, m.ID, err, id)
		}
	}
}

package bump

import "testing"

func TestTarget(t *testing.T) {
	const record, other = "r", "other"
	at3 := History{{Claim: Claim{record, 3}, From: 13, To: 3*Stride + 13}}
	for _, c := range []struct {
		name     string
		history  History
		revision int64
		claim    Claim
		want     int64
	}{
		{"the first claim", nil, 13, Claim{record, 3}, 3*Stride + 13},
		{"an earlier bump is not counted twice", at3, 3*Stride + 20, Claim{record, 5}, 5*Stride + 20},
		{"after a restore with a bump", nil, 70 * Stride, Claim{record, 3}, 73 * Stride},
		{"a new record counts anew", at3, 3*Stride + 20, Claim{other, 5}, 8*Stride + 20},
		{"a generation that is not higher", at3, 3*Stride + 20, Claim{record, 3}, 4*Stride + 20},
		{"the highest generation", nil, 13, Claim{record, 1<<31 - 1}, Stride + 13},
		{"a revision beyond the limit", nil, 1 << 60, Claim{record, 3}, 1<<60 + Stride},
	} {
		if got := c.history.target(c.revision, c.claim); got != c.want {
			t.Errorf("%s: %d, want %d", c.name, got, c.want)
		}
	}
}

// A list that is not in order would let a walk along the revisions go round for ever.
func TestDecodeRefuses(t *testing.T) {
	for _, value := range []string{"", "{}", `[{"from":5,"to":5}]`,
		`[{"from":5,"to":9},{"from":7,"to":20}]`} {
		if h, err := Decode([]byte(value)); err == nil {
			t.Errorf("%q reads as %v", value, h)
		}
	}
}

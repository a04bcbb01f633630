package lab

import (
	"fmt"
	"strconv"
	"time"
)

// TraceLine is one decision of an agent, a line of its --trace file. The names
// of phases, events, actions and reasons are those of internal/pair/failover.
type TraceLine struct {
	T          TraceTime `json:"t"`
	From       string    `json:"from"`
	Event      string    `json:"event"`
	Outcome    string    `json:"outcome"`
	To         string    `json:"to"`
	Actions    []string  `json:"actions"`
	Reason     string    `json:"reason"`
	Generation uint64    `json:"generation"`
	Index      uint64    `json:"index"`
	Term       uint64    `json:"term"`
	Keep       *bool     `json:"keep_log"` // of a rewrite: whether the log is kept (P13)
}

// TraceTime reads RFC 3339 or Unix milliseconds.
type TraceTime struct{ time.Time }

// UnmarshalJSON implements json.Unmarshaler.
func (t *TraceTime) UnmarshalJSON(b []byte) error {
	if len(b) > 0 && b[0] == '"' {
		return t.Time.UnmarshalJSON(b)
	}
	ms, err := strconv.ParseInt(string(b), 10, 64)
	if err != nil {
		return fmt.Errorf("trace: t is neither RFC 3339 nor Unix milliseconds: %s", b)
	}
	t.Time = time.UnixMilli(ms)
	return nil
}

package arbiter

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"sync"
	"time"
)

// endedMark is how the value of a register begins after its record was ended.
const endedMark = `{"format":"twok-record-ended",`

// Ended returns the value that is written over a record to end it, so that no store has to allow
// deletions. The text is for people.
func Ended(recordID, by string, at time.Time) []byte {
	id, _ := json.Marshal(recordID) // a string can always be encoded
	who, _ := json.Marshal(by)
	return fmt.Appendf(nil, `%s"record":%s,"by":%s,"at":%q}`+"\n",
		endedMark, id, who, at.UTC().Format(time.RFC3339))
}

// Current wraps r and hides an ended record: it reads as Absent, and a swap from Absent replaces
// it.
func Current(r Register) Register { return &current{Register: r} }

type current struct {
	Register
	mu    sync.Mutex
	ended Version // of the ended record that was read last; Absent: the register held none
}

func (c *current) Read(ctx context.Context) ([]byte, Version, error) {
	b, v, err := c.Register.Read(ctx)
	if err != nil {
		return b, v, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended = Absent
	if bytes.HasPrefix(b, []byte(endedMark)) {
		c.ended = v
		return nil, Absent, nil
	}
	return b, v, nil
}

func (c *current) CompareAndSwap(ctx context.Context, prev Version, next []byte) error {
	if !prev.Exists() {
		c.mu.Lock()
		prev = c.ended
		c.mu.Unlock()
	}
	return c.Register.CompareAndSwap(ctx, prev, next)
}

// Reach connects to r's store, if r can do that without a request.
func (c *current) Reach(ctx context.Context) error {
	if r, ok := c.Register.(interface{ Reach(context.Context) error }); ok {
		return r.Reach(ctx)
	}
	return nil
}

func (c *current) String() string { return fmt.Sprint(c.Register) }

// Close closes r, if it can be closed.
func (c *current) Close() error {
	if r, ok := c.Register.(interface{ Close() error }); ok {
		return r.Close()
	}
	return nil
}

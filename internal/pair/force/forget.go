package force

import (
	"context"
	"time"

	"twok/arbiter"
	"twok/internal/pair/readback"
)

// EndRecord swaps the record for the value that ends it, and reads until that shows (P1). reg must
// hide an ended record, as arbiter.Current does. timeout bounds each call.
//
// Errors: readback.ErrNotShown, or of the arbiter's classes.
func (c Case) EndRecord(ctx context.Context, timeout time.Duration, reg arbiter.Register,
	ended []byte) error {
	for attempt := 1; ; attempt++ {
		write := readback.Write{From: c.Version, Value: ended, ShownBy: c.isEnded, Timeout: timeout}
		met, err := write.Do(ctx, reg)
		next, again := c.pastNote(met, err)
		if !again || attempt == maxWrites {
			return err
		}
		c = next
	}
}

// isEnded says whether the record is gone. The agents of a new pair may have created theirs by now,
// which is of the first generation and names nobody.
func (c Case) isEnded(s readback.State) bool {
	now, err := arbiter.Decode(s.Value)
	return !s.Version.Exists() || err == nil && now.ID != c.Record.ID && now.Generation == 1
}

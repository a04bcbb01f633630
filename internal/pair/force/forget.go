package force

import (
	"context"
	"errors"
	"time"

	"twok/arbiter"
)

// EndRecord swaps the record for the value that ends it. If the reply is lost, it reads the
// register to learn the outcome (P1).
func EndRecord(ctx context.Context, timeout time.Duration,
	reg arbiter.Register, v arbiter.Version, ended []byte) error {
	swapCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := reg.CompareAndSwap(swapCtx, v, ended)
	if arbiter.Class(err) != arbiter.ErrUnknown {
		return err
	}
	readCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, current, readErr := reg.Read(readCtx)
	if readErr == nil && !current.Exists() {
		return nil
	}
	return errors.Join(err, readErr)
}

package objects

import (
	"context"
	"io"
)

// Failing stands for a store that could not be opened. Each call returns Err.
type Failing struct{ Err error }

func (f Failing) Put(context.Context, string, io.Reader, int64) error { return f.Err }
func (f Failing) Get(context.Context, string) (io.ReadCloser, error)  { return nil, f.Err }
func (f Failing) List(context.Context, string) ([]Object, error)      { return nil, f.Err }
func (f Failing) Delete(context.Context, string) error                { return f.Err }

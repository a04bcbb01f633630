package etcd

import (
	"bytes"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"twok/arbiter"
	"twok/testing/lab"
)

// etcd applies the transactions that cross its quota, and answers them with NOSPACE. Such a swap
// is unknown. A swap is unavailable only if it was not stored.
func TestNoSpaceAfterTheSwapWasApplied(t *testing.T) {
	lab.Long(t)
	lab.EachVersion(t, func(t *testing.T, minor string) {
		var stored, notStored atomic.Int64
		for round := 0; stored.Load() == 0 || notStored.Load() == 0; round++ {
			if round == 20 {
				t.Fatalf("%d swaps with NOSPACE were stored and %d were not; both are needed", stored.Load(), notStored.Load())
			}
			// With fsync, many proposals pass the check of the quota before the first one is applied.
			node := start(t, minor, 1, "--quota-backend-bytes", "500000", "--backend-batch-limit", "1", "--unsafe-no-fsync=false")[0]
			var g sync.WaitGroup
			for writer := range 32 {
				g.Go(func() {
					for n := 0; n < 100; n++ {
						r := open(t, Config{Endpoints: endpoints(node), Key: fmt.Sprintf("%d/%d", writer, n)})
						swapErr := r.CompareAndSwap(t.Context(), arbiter.Absent, bytes.Repeat([]byte("x"), MaxValue))
						if swapErr == nil {
							continue
						}
						_, v, err := r.Read(t.Context())
						switch {
						case err != nil:
							t.Error(err)
						case v.Exists():
							stored.Add(1)
							refused(t, "a swap that was stored", swapErr, arbiter.ErrUnknown, "space exceeded", "defragment")
							continue
						default:
							notStored.Add(1)
							refused(t, "a swap that was not stored", swapErr, arbiter.ErrUnavailable, "space exceeded", "defragment")
						}
						return
					}
				})
			}
			g.Wait()
			node.Kill()
		}
		t.Logf("of the swaps that got NOSPACE, %d were stored and %d were not", stored.Load(), notStored.Load())
	})
}

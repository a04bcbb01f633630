package arbiter_test

import (
	"context"
	"fmt"
	"log"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
)

// Two sites read the same version and both try to write. The store lets one of them win.
func Example() {
	ctx := context.Background()
	store := arbitertest.NewMemory() // or httpcas.New, s3.New, etcd.New, configmap.New
	for _, site := range []string{"a", "b"} {
		var register arbiter.Register = store.Client()
		err := register.CompareAndSwap(ctx, arbiter.Absent, []byte(site))
		switch arbiter.Class(err) {
		case nil:
			fmt.Println(site, "won")
		case arbiter.ErrConflict:
			fmt.Println(site, "lost")
		case arbiter.ErrUnknown:
			fmt.Println(site, "has to read the register to find out")
		default:
			log.Fatal(err)
		}
	}
	// Output:
	// a won
	// b lost
}

package walsurgery_test

import (
	"fmt"
	"log"
	"slices"

	"go.uber.org/zap"

	"twok/walsurgery"
)

// Inspect reads a log without changing it, and Plan says what a takeover would append. To carry the
// plan out, use Open in place of Inspect while etcd is stopped, and call Apply.
func Example() {
	wal, err := walsurgery.Inspect(zap.NewNop(), "testdata/wal-3.6")
	if err != nil {
		log.Fatal(err)
	}
	defer wal.Close()
	s := wal.Summary()
	others := slices.DeleteFunc(s.Voters, func(id uint64) bool { return id == s.MemberID })
	plan, err := wal.Plan(others)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("the log of %x ends at %d in term %d\n", s.MemberID, s.Last.Index, s.Last.Term)
	fmt.Printf("remove %x at %d in term %d\n", plan.Remove, plan.Fork.Index, plan.Term)
	// Output:
	// the log of f8bf64d8e95dc83f ends at 25 in term 2
	// remove [afc4c3687f435a5e] at 26 in term 3
}

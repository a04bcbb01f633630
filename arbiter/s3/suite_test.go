package s3

import (
	"fmt"
	"testing"

	"twok/arbiter/arbitertest"
	"twok/testing/lab"
)

func TestConformance(t *testing.T) {
	g := startGateway(t)
	n := 0
	arbitertest.Run(t, func(t *testing.T) arbitertest.Fixture {
		n++
		return g.fixture(fmt.Sprintf("suite/%d", n))
	})
}

// s3rver answers 200 to a PUT whose condition does not hold: the suite refuses
// it, by the cases that are about conditions.
func TestS3rverIsRefused(t *testing.T) {
	g := gateway{lab.RunStore(t, "s3rver")}
	n := 0
	arbitertest.Reject(t, []string{
		"create and read", "stale version", "versions that match nothing", "ABA", "one creator of many", "one winner of many",
		"no lost update in a storm", "empty is not absent", "white space and garbage",
	}, []string{ // What has nothing to do with conditions works: it is a server, not a ruin.
		"absent", "values byte for byte", "read your write from a second client", "deadline",
	}, func(c arbitertest.Case) error {
		return c.Run(func() (arbitertest.Fixture, error) {
			n++
			return g.fixture(fmt.Sprintf("suite/%d", n)), nil
		})
	})
}

package etcd

import (
	"context"
	"fmt"
	"testing"

	"twok/arbiter"
	"twok/arbiter/arbitertest"
	"twok/testing/lab"
)

// The suite against real etcds that ask for a user, as the least privilege has it.
func TestConformance(t *testing.T) {
	lab.EachVersion(t, func(t *testing.T, minor string) {
		t.Parallel() // most of it is waiting
		node := start(t, minor, 1)[0]
		enableAuth(t, node)
		root := clientAs(t, "root", "root", node)
		n := 0
		arbitertest.Run(t, func(t *testing.T) arbitertest.Fixture {
			n++
			key := fmt.Sprintf("pair/%d", n)
			via := func(addr, user string) (arbiter.Register, error) {
				return New(Config{Endpoints: []string{addr}, Key: key, Login: loginAs(user, user), Timeout: lab.WaitTimeout})
			}
			addr := endpoints(node)[0]
			return arbitertest.Fixture{
				Open:      func() (arbiter.Register, error) { return via(addr, "twok") },
				Forbidden: func() (arbiter.Register, error) { return via(addr, "stranger") },
				Disturbed: func() (arbiter.Register, arbitertest.Faults, error) {
					p, err := newProxy(addr)
					if err != nil {
						return nil, nil, err
					}
					r, err := via(p.addr(), "twok")
					return r, p, err
				},
				Put: func(value []byte) error {
					_, err := root.Put(context.Background(), key, string(value))
					return err
				},
			}
		})
	})
}

// A connection that is cut after any number of bytes, in either direction,
// leaves an outcome that says no more than is known.
func TestCutAtEveryByte(t *testing.T) {
	lab.Long(t)
	addr := endpoints(start(t, "3.7", 1)...)[0]
	via := func(addr string) (arbiter.Register, error) {
		return New(Config{Endpoints: []string{addr}, Key: "k", Timeout: lab.WaitTimeout})
	}
	seen, err := arbitertest.Sweep(arbitertest.Fixture{
		Addr: addr, OpenVia: via, Open: func() (arbiter.Register, error) { return via(addr) },
	}, 7)
	if err != nil {
		t.Error(err)
	}
	t.Logf("%v", seen)
}

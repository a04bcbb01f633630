package fault

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os/exec"

	"twok/testing/chaos/past"
	"twok/testing/lab/cluster"
)

// Needs of a fault beyond processes.
type Needs struct {
	Namespaces bool // the link proxy cannot inject it
	Failpoints bool // a twok built with the tag failpoints
	Strace     bool
	Modes      []string // of cluster.Modes; empty: both with agents
	Arbiters   []string // of cluster.Arbiters; empty: all
	Minors     []string // of lab.Minors; empty: all
	Takeover   string   // the agents' --takeover; empty: any
}

// The values of --takeover.
const (
	Restart = "restart"
	Live    = "live"
)

// Fault is an entry of the catalogue.
type Fault struct {
	Name  string
	About string
	// Rows are the rows of testing/chaos/README.md that it covers.
	Rows  []string
	Roles []string // that it can be aimed at
	Needs Needs
	// Prepare changes the pair before it starts. May be nil.
	Prepare func(*cluster.Options)
	// Past draws what the pair lives through before the fault, up to a release line. May be nil.
	Past func(rng *rand.Rand, minor string) past.Plan
	// Large makes some of the clients' values longer than a packet that passes network.Large.
	Large bool
	// Claims is the least number of won claims that the agents' traces must show. With fewer, the
	// fault did not take effect. If it is 0, the fault proves its effect in another way.
	Claims int
	// Random says that its cuts may have no effect. Any other fault fails if a cut dropped no packet.
	Random bool
	// Compacts says that a watch may miss what was compacted.
	Compacts bool
	// Breaks is the assumption that the fault breaks on purpose ("A1"), or empty. Lost writes are then
	// due to that assumption, and not to twok. The scenario fails unless it sees the assumption
	// broken.
	Breaks string
	// Holds says that nothing may be lost although the assumption is broken.
	Holds bool
	// Misleads says that agents get answers which are not the store's. That excuses no lost write.
	Misleads bool
	// Slow says that it takes minutes and much disk space. A soak leaves it out.
	Slow bool
	Run  func(context.Context, *Stage) error
}

// Possible returns an error if the fault cannot be injected here.
func (f Fault) Possible() error {
	if f.Needs.Namespaces && cluster.Proxy() {
		return fmt.Errorf("%s: %w", f.Name, cluster.ErrNoNamespaces)
	}
	if f.Needs.Strace {
		if _, err := exec.LookPath("strace"); err != nil {
			return fmt.Errorf("%s needs strace, which delays fdatasync: %w; apt-get install strace", f.Name, err)
		}
	}
	return nil
}

var bothRoles = []string{Leader, Follower}

// All is the catalogue.
func All() []Fault {
	var all []Fault
	for _, part := range [][]Fault{
		links(), blip(), crashLoop(), distant(), arbiters(), liars(), fronts(), processes(), disks(),
		settings(), pasts(), rows(), drains(), handOvers(), steps(), extended(),
		powerLosses(), failingDisks(), sick(), destroyed(),
	} {
		all = append(all, part...)
	}
	return all
}

// CheckClaims returns an error if so few claims were won that the fault cannot have taken effect.
func (f Fault) CheckClaims(claims int) error {
	if claims < f.Claims {
		return fmt.Errorf("%d claims were won, and %s takes %d at least: this showed nothing", claims, f.Name, f.Claims)
	}
	return nil
}

// do runs steps until one fails.
func do(ctx context.Context, steps ...func(context.Context) error) error {
	for _, f := range steps {
		if err := f(ctx); err != nil {
			return err
		}
	}
	return nil
}

// asStep turns a function without a context into a step for do.
func asStep(f func() error) func(context.Context) error {
	return func(context.Context) error { return f() }
}

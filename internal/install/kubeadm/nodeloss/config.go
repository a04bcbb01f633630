package nodeloss

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"twok/internal/kube"
)

const (
	// DefaultEvictAfter counts from the fault.
	DefaultEvictAfter = 15 * time.Second
	// Never is the EvictAfter that evicts nothing without proof.
	Never time.Duration = -1
)

// Settings are flags of the watcher.
type Settings struct {
	EvictAfter   time.Duration
	FenceCommand string // the path of a program; empty: there is none
	FenceTimeout time.Duration
}

// Defaults have no fence command.
func Defaults() Settings {
	return Settings{EvictAfter: DefaultEvictAfter, FenceTimeout: time.Minute}
}

// CheckFenceCommand says why the program could not be started. It does not run it.
func CheckFenceCommand(path string) error {
	info, err := os.Stat(path)
	switch {
	case !filepath.IsAbs(path):
		return fmt.Errorf("the fence command %q is no absolute path", path)
	case errors.Is(err, os.ErrNotExist) && strings.Contains(path, " "):
		return fmt.Errorf("the fence command %q does not exist; the setting takes no arguments", path)
	case errors.Is(err, os.ErrNotExist):
		return fmt.Errorf("the fence command %q does not exist", path)
	case err != nil:
		return fmt.Errorf("the fence command: %w", err)
	case !info.Mode().IsRegular() || info.Mode()&0o111 == 0:
		return fmt.Errorf("the fence command %s is not executable", path)
	}
	return nil
}

// Pair is what the agent of this node says about a fence.
type Pair int

// The answers.
const (
	// PairAllows: the other member was lost, or this node has no agent.
	PairAllows Pair = iota
	// PairUnsure: the agent does not answer.
	PairUnsure
	// PairWhole: the other member takes part, or is on its way back. Its workers may still be lost.
	PairWhole
	// PairByPlan: a hand-over, a drain, a pause, or a removal by hand.
	PairByPlan
)

// Config is for one node.
type Config struct {
	Settings
	Node string
	// APIServerPort is that of a control-plane node, and zero on a worker.
	APIServerPort uint16
	// Ways lead to the API. After a failure the next one is used. The last one is a control-plane
	// node's own apiserver.
	Ways []kube.Client
	// RunDir outlasts a restart of the watcher, and no reboot.
	RunDir string
	// Pair returns an error with PairUnsure.
	Pair func(context.Context) (Pair, error)
}

// ways is a client that changes its way after a failure.
type ways struct {
	*kube.Client
	all  []kube.Client
	next int
}

// newWays loads the credentials at once, and keeps them. kubeadm reset deletes them together with
// the ports that are probed, and the watcher must still be able to say that it has stopped.
func newWays(all []kube.Client) *ways {
	w := &ways{Client: &kube.Client{}, all: slices.Clone(all)}
	for i := range w.all {
		w.all[i].Outlast = true
		_ = w.all[i].Open() // each request tries again, and reports the error
	}
	w.change()
	return w
}

func (w *ways) change() {
	w.Close()
	w.Client = &w.all[w.next%len(w.all)]
	w.next++
}

// promptTimeout ends the first request of a round, so that one which has met an outage of the API
// does not delay the next one. It has the time for a new connection between distant sites.
const promptTimeout = 3 * time.Second

// ownNode reads the watcher's own Node.
func (w *ways) ownNode(ctx context.Context, name, query string) (*kube.Node, error) {
	ctx, cancel := context.WithTimeout(ctx, promptTimeout)
	defer cancel()
	n, err := kube.Get[kube.Node](ctx, w.Client, nodePath(name)+query)
	if err != nil {
		w.change()
	}
	return n, err
}

func nodePath(name string) string { return kube.NodesPath + "/" + name }

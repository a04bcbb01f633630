package nodeloss

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"twok/internal/ui"
)

// run tells one run of a command from all others for the same node.
type run struct {
	effect  effect // fences or powersOn
	sign    sign   // of the loss
	attempt int
}

// command is a run with its result.
type command struct {
	run   run
	ended bool
	err   error
}

// commands runs the user's programs, one at a time for each node.
type commands struct {
	Settings
	store  Store
	errors *errorLog
	onEnd  func()

	running sync.WaitGroup
	stops   map[string]context.CancelFunc // only the loop uses it
	mu      sync.Mutex
	byNode  map[string]command
}

func (c *commands) start(ctx context.Context, node *corev1.Node, this run) {
	if stop := c.stops[node.Name]; stop != nil {
		stop()
	}
	ctx, c.stops[node.Name] = context.WithTimeout(ctx, c.FenceTimeout)
	c.mu.Lock()
	c.byNode[node.Name] = command{run: this}
	c.mu.Unlock()
	c.running.Go(func() {
		result := command{run: this, ended: true}
		if this.effect == fences {
			result.err = c.fence(ctx, node)
		} else {
			result.err = c.exec(ctx, c.PowerOnCommand, node.Name)
		}
		c.mu.Lock()
		if c.byNode[node.Name].run == this {
			c.byNode[node.Name] = result
		}
		c.mu.Unlock()
		c.onEnd()
	})
}

// fence keeps N6. The hold outlasts a command that has failed, because that may still take effect.
func (c *commands) fence(ctx context.Context, node *corev1.Node) error {
	voters, err := c.checkEtcd(ctx, node)
	if err != nil {
		return err
	}
	if voters > 1 {
		return c.exec(ctx, c.FenceCommand, node.Name)
	}
	why := "a fence command may still power " + node.Name + " off"
	release, err := c.store.Hold(ctx, why, 2*c.FenceTimeout)
	if err != nil {
		return fmt.Errorf("the command was not started: %w", err)
	}
	// The member may have rejoined before the hold.
	if _, err := c.checkEtcd(ctx, node); err != nil {
		return errors.Join(err, release())
	}
	if err := c.exec(ctx, c.FenceCommand, node.Name); err != nil {
		return err
	}
	c.errors.note("releasing the hold in etcd, which expires automatically,", release())
	return nil
}

// checkEtcd asks again what the table of refusals has asked of an older state.
func (c *commands) checkEtcd(ctx context.Context, node *corev1.Node) (voters int, err error) {
	e, err := c.store.State(ctx)
	if err == nil && (len(e.Voters) == 0 || e.Maintenance || e.dependsOn(node)) {
		err = errors.New("the state of etcd has changed")
	}
	if err != nil {
		return 0, fmt.Errorf("the command was not started: %w", err)
	}
	return len(e.Voters), nil
}

// exec leaves the program's output to the watcher's log. It may hold a password, so no Event gets
// it.
func (c *commands) exec(ctx context.Context, program, node string) error {
	cmd := exec.CommandContext(ctx, program, node)
	cmd.Stdout = os.Stderr
	cmd.Stderr = os.Stderr
	// A fence agent's own children must not switch the node off later.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	err := cmd.Run()
	switch {
	case err == nil:
		return nil
	case ctx.Err() == context.DeadlineExceeded:
		return fmt.Errorf("%s did not exit within %v", program, c.FenceTimeout)
	}
	return fmt.Errorf("%s: %s", program, ui.OneLine(err.Error()))
}

// keepOnly ends the commands for all other nodes, which are back.
func (c *commands) keepOnly(nodes []string) {
	for node, stop := range c.stops {
		if !slices.Contains(nodes, node) {
			stop()
			delete(c.stops, node)
		}
	}
}

func (c *commands) results() map[string]command {
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.byNode)
}

package nodeloss

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"slices"
	"sync"
	"syscall"

	"twok/internal/ui"
)

// fences runs the user's program.
type fences struct {
	Settings
	onEnd func()

	running  sync.WaitGroup
	mu       sync.Mutex
	commands map[string]command
	stops    map[string]context.CancelFunc
}

func (f *fences) start(ctx context.Context, node string, s sign) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if stop := f.stops[node]; stop != nil {
		stop()
	}
	ctx, f.stops[node] = context.WithTimeout(ctx, f.FenceTimeout)
	f.commands[node] = command{sign: s, state: Fencing}
	f.running.Go(func() {
		result := command{sign: s, state: Off}
		if err := f.run(ctx, node); err != nil {
			result = command{sign: s, state: Failed, err: err.Error()}
		}
		f.mu.Lock()
		if f.commands[node].sign == s {
			f.commands[node] = result
		}
		f.mu.Unlock()
		f.onEnd()
	})
}

// run leaves the program's output to the watcher's log. It may hold a password, so no Event gets
// it.
func (f *fences) run(ctx context.Context, node string) error {
	cmd := exec.CommandContext(ctx, f.FenceCommand, node)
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
		return fmt.Errorf("%s has not ended within %v", f.FenceCommand, f.FenceTimeout)
	}
	return fmt.Errorf("%s: %s", f.FenceCommand, ui.OneLine(err.Error()))
}

// keepOnly ends the commands for all other nodes, which are back.
func (f *fences) keepOnly(nodes []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for node, stop := range f.stops {
		if !slices.Contains(nodes, node) {
			stop()
			delete(f.stops, node)
		}
	}
}

func (f *fences) results() map[string]command {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.commands)
}

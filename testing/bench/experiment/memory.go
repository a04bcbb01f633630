package experiment

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
	"twok/walsurgery"
)

// MemoryLimit is what an agent may need for a claim, a rejoin or an undrain, in bytes.
const MemoryLimit = 100e6

// Footprint is what the agents needed for one step.
type Footprint struct {
	Step          string
	WAL, Database int64 // bytes before the step, at the site of the agent that does the work
	Peak          int64 // the highest resident size of that agent, mapped files included
	Took          time.Duration
}

// Memory starts a pair, writes so many megabytes in values of valueSize bytes, and hands add what a
// claim, a rejoin and an undrain needed. The kernel refuses the agents memory beyond MemoryLimit. An
// agent that dies of that, or whose resident size is above it, is an error.
func Memory(ctx context.Context, cfg lab.Config, megabytes, valueSize int, add func(Footprint)) (err error) {
	// Each site has its log, a copy of it, and a database that is up to twice as large.
	if err := cluster.CheckFreeSpace(cfg.Dir, int64(megabytes)*10e6+1e9); err != nil {
		return err
	}
	cfg.Mode = lab.External // a supervised etcd would inherit the limit
	cfg.EtcdFlags = append(slices.Clone(cfg.EtcdFlags), fmt.Sprint("--quota-backend-bytes=", int64(megabytes)*4e6+2e9))
	c, err := lab.NewCluster(cfg)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := c.Start(ctx); err != nil {
		return err
	}
	if _, err := c.WaitWhole(ctx, nil); err != nil {
		return err
	}
	for _, name := range lab.Sites {
		if err := limitMemory(c.Site(name).AgentPID()); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go watchAgents(ctx, c, cancel)
	if err := fillPair(ctx, c, megabytes*1e6/valueSize, valueSize); err != nil {
		return errors.Join(err, context.Cause(ctx))
	}

	var survivor string
	for _, step := range []struct {
		name string
		do   func() (worker string, err error)
	}{
		{"claim", func() (string, error) {
			c.CutLink()
			var err error
			survivor, err = survivorOf(ctx, c)
			return survivor, err
		}},
		{"return", func() (string, error) {
			c.HealLink()
			_, err := c.WaitWhole(ctx, nil)
			return lab.Other(survivor), err
		}},
		{"drain, undrain", func() (string, error) {
			return lab.Other(survivor), drainAndUndrain(ctx, cfg.Twok, c, lab.Other(survivor))
		}},
	} {
		f, err := footprint(c, step.do)
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, errors.Join(err, context.Cause(ctx)))
		}
		f.Step = step.name
		add(f)
	}
	return nil
}

func fillPair(ctx context.Context, c *lab.Cluster, values, size int) error {
	leader, err := c.Leader(ctx)
	if err != nil {
		return err
	}
	cl, err := c.Site(leader).Client()
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := fill(ctx, cl, "/fill/", values, size); err != nil {
		return err
	}
	_, err = c.WaitWhole(ctx, nil)
	return err
}

func drainAndUndrain(ctx context.Context, twok string, c *lab.Cluster, site string) error {
	for _, args := range [][]string{
		{"drain", "--arbiter", c.Arbiter, "--endpoints", c.Site(lab.Other(site)).ClientURL, site},
		{"undrain", "--arbiter", c.Arbiter},
	} {
		if out, err := exec.CommandContext(ctx, twok, args...).CombinedOutput(); err != nil {
			return fmt.Errorf("twok %s: %w: %s", args[0], err, out)
		}
	}
	_, err := c.WaitWhole(ctx, nil)
	return err
}

// watchAgents cancels the run when an agent has ended.
func watchAgents(ctx context.Context, c *lab.Cluster, cancel context.CancelCauseFunc) {
	for sleepUntil(ctx, time.Now().Add(100*time.Millisecond)) == nil {
		for _, name := range lab.Sites {
			if s := c.Site(name); !s.AgentAlive() {
				cancel(fmt.Errorf("the agent of %s has died, see %s", name, s.AgentLog))
			}
		}
	}
}

// footprint measures one step. Both agents are held to the limit.
func footprint(c *lab.Cluster, do func() (worker string, err error)) (f Footprint, err error) {
	before := map[string]Footprint{}
	for _, name := range lab.Sites {
		if f.WAL, f.Database, err = dataSizes(c, name); err != nil {
			return f, err
		}
		before[name] = f
		const resetPeak = "5"
		path := fmt.Sprintf("/proc/%d/clear_refs", c.Site(name).AgentPID())
		if err := os.WriteFile(path, []byte(resetPeak), 0); err != nil {
			return f, err
		}
	}
	begun := time.Now()
	worker, err := do()
	if err != nil {
		return f, err
	}
	f = before[worker]
	f.Took = time.Since(begun)
	for _, name := range lab.Sites {
		peak, err := statusBytes(c.Site(name).AgentPID(), "VmHWM")
		if err != nil {
			return f, err
		}
		if peak > MemoryLimit {
			return f, fmt.Errorf("the agent of %s took %d MB", name, peak/1e6)
		}
		if name == worker {
			f.Peak = peak
		}
	}
	return f, nil
}

// dataSizes are those of a site's log and database.
func dataSizes(c *lab.Cluster, site string) (wal, database int64, err error) {
	dir := filepath.Join(c.Site(site).DataDir, "member")
	db, err := os.Stat(filepath.Join(dir, "snap", "db"))
	if err != nil {
		return 0, 0, err
	}
	l, err := walsurgery.Inspect(nil, filepath.Join(dir, "wal"))
	if err != nil {
		return 0, 0, err
	}
	return l.Summary().LogBytes, db.Size(), l.Close()
}

// limitMemory lets a process map as much more writable memory as its resident size is below
// MemoryLimit. Unlike a cgroup this needs no privilege. It does not count the page cache.
func limitMemory(pid int) error {
	mapped, err1 := statusBytes(pid, "VmData")
	resident, err2 := statusBytes(pid, "VmRSS")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	limit := uint64(mapped + MemoryLimit - resident)
	if err := unix.Prlimit(pid, unix.RLIMIT_DATA, &unix.Rlimit{Cur: limit, Max: limit}, nil); err != nil {
		return fmt.Errorf("limit the memory of process %d: %w", pid, err)
	}
	return nil
}

// statusBytes is a size in /proc/PID/status.
func statusBytes(pid int, field string) (int64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	_, rest, _ := strings.Cut(string(status), "\n"+field+":")
	var kB int64
	if _, err := fmt.Sscan(rest, &kB); err != nil {
		return 0, fmt.Errorf("%s of process %d: %w", field, pid, err)
	}
	return kB << 10, nil
}

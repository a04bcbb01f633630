package experiment

import (
	"context"
	"errors"
	"fmt"
	"maps"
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

// memoryLimit is what an agent may need for a claim, a rejoin or an undrain, in bytes. It leaves
// out the pages of the program, whose number depends on the kernel, which can also drop them.
// Values of 1 MB leave up to 50 MB in use after a collection, and the heap may grow to twice that.
const memoryLimit = 150e6

// memoryCases are the bytes of all values, and of one.
var memoryCases = map[string]struct{ total, value int }{
	"200MB":         {200e6, 1e6},
	"200MB-of-10kB": {200e6, 1e4},
	"2GB":           {2e9, 1e6},
}

// memory fills a pair, and measures what a claim, a rejoin and an undrain need. The kernel refuses
// the agents memory beyond memoryLimit. An agent that dies of that, or whose peak is above it, is
// an error.
func memory() Experiment {
	return Experiment{
		Name:     "memory",
		About:    "the agents' peak memory in a claim, a rejoin and an undrain, by the size of the data",
		Cases:    slices.Sorted(maps.Keys(memoryCases)),
		Programs: []Program{Twok},
		Run:      runMemory,
		Table:    tableMemory,
	}
}

func runMemory(ctx context.Context, s *Session, _ int) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	total := int64(memoryCases[s.Case].total)
	// Each site has its log, a copy of it, and a database that is up to twice as large.
	if err := cluster.CheckFreeSpace(s.Dir, 10*total+1e9); err != nil {
		return err
	}
	cfg := lab.Config{
		Mode:       lab.External, // a supervised etcd would inherit the limit
		ClaimAfter: 3 * time.Second,
		EtcdFlags:  []string{fmt.Sprint("--quota-backend-bytes=", 4*total+2e9)},
	}
	return s.onLoopback(ctx, cfg, true, func(c *lab.Cluster) error { return s.footprints(ctx, c) })
}

func tableMemory(s Summary) string {
	table := "| Data | etcd | Runs | Step | WAL | Database | Peak RSS | Time |\n" +
		"|---|---|---|---|---|---|---|---|\n"
	for _, c := range s.Of("memory") {
		for _, step := range []string{"claim", "rejoin", "undrain"} {
			v := func(name string) Dist { return c.Values[step+"_"+name] }
			table += fmt.Sprintf("| %s | %s | %s | %s | %.0f MB | %.0f MB | %s | %s |\n",
				c.Case, c.Etcd, runs(c), step, v("wal").P50/1e6, v("database").P50/1e6,
				megabytes(v("peak")), seconds(v("took")))
		}
	}
	return table
}

func (s *Session) footprints(ctx context.Context, c *lab.Cluster) error {
	for _, name := range lab.Sites {
		if err := limitMemory(c.Site(name).AgentPID()); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go watchAgents(ctx, c, cancel)
	size := memoryCases[s.Case]
	if err := fillPair(ctx, c, size.total/size.value, size.value); err != nil {
		return errors.Join(err, context.Cause(ctx))
	}

	var survivor string
	values := map[string]float64{}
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
		{"rejoin", func() (string, error) {
			c.HealLink()
			_, err := c.WaitWhole(ctx, nil)
			return lab.Other(survivor), err
		}},
		{"undrain", func() (string, error) {
			return lab.Other(survivor), drainAndUndrain(ctx, s.Program(Twok), c, lab.Other(survivor))
		}},
	} {
		f, err := footprint(c, step.do)
		if err != nil {
			return fmt.Errorf("%s: %w", step.name, errors.Join(err, context.Cause(ctx)))
		}
		for name, x := range f {
			values[step.name+"_"+name] = x
		}
	}
	return s.Add(values, nil)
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

// footprint measures one step at the site of the agent that does the work: the sizes of the data
// before it, and the highest resident size, mapped files included. Both agents are held to the limit.
func footprint(c *lab.Cluster, do func() (worker string, err error)) (map[string]float64, error) {
	sites := map[string]map[string]float64{}
	for _, name := range lab.Sites {
		wal, database, err := dataSizes(c, name)
		if err != nil {
			return nil, err
		}
		program, err := statusBytes(c.Site(name).AgentPID(), "RssFile")
		if err != nil {
			return nil, err
		}
		sites[name] = map[string]float64{"wal": float64(wal), "database": float64(database),
			"program": float64(program)}
		const resetPeak = "5"
		path := fmt.Sprintf("/proc/%d/clear_refs", c.Site(name).AgentPID())
		if err := os.WriteFile(path, []byte(resetPeak), 0); err != nil {
			return nil, err
		}
	}
	begun := time.Now()
	worker, err := do()
	if err != nil {
		return nil, err
	}
	sites[worker]["took"] = time.Since(begun).Seconds()
	for _, name := range lab.Sites {
		peak, err := statusBytes(c.Site(name).AgentPID(), "VmHWM")
		if err != nil {
			return nil, err
		}
		if float64(peak)-sites[name]["program"] > memoryLimit {
			return nil, fmt.Errorf("the agent of %s took %d MB", name, peak/1e6)
		}
		sites[name]["peak"] = float64(peak)
	}
	return sites[worker], nil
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

// limitMemory lets a process map as much more writable memory as its private memory is below
// memoryLimit. Unlike a cgroup this needs no privilege. It does not count the page cache.
func limitMemory(pid int) error {
	mapped, err1 := statusBytes(pid, "VmData")
	private, err2 := statusBytes(pid, "RssAnon")
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	limit := uint64(mapped + memoryLimit - private)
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

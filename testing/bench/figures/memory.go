package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"twok/testing/bench/experiment"
	"twok/testing/lab"
)

// memory prints what the agents need for a claim, a rejoin and an undrain, for each size in MB.
func memory(ctx context.Context, cfg lab.Config, versions []string, sizes string, valueSize int) (err error) {
	var megabytes []int
	for s := range strings.SplitSeq(sizes, ",") {
		n, err := strconv.Atoi(s)
		if err != nil || n <= 0 {
			return fmt.Errorf("--memory %q: give megabytes, such as 200,2000", sizes)
		}
		megabytes = append(megabytes, n)
	}
	if valueSize <= 0 || valueSize > 1<<20 {
		return fmt.Errorf("--value %d: give 1 to %d bytes", valueSize, 1<<20)
	}
	fmt.Printf("%-8s  %-15s %8s %13s %15s %8s\n", "etcd", "step", "WAL, MB", "database, MB", "peak RSS, MB", "time, s")
	for _, v := range versions {
		for _, n := range megabytes {
			if e := memoryOf(ctx, cfg, v, n, valueSize); e != nil {
				err = errors.Join(err, fmt.Errorf("etcd %s, %d MB: %w", v, n, e))
			}
			if ctx.Err() != nil {
				return err
			}
		}
	}
	return err
}

func memoryOf(ctx context.Context, cfg lab.Config, version string, megabytes, valueSize int) (err error) {
	if cfg.Etcd, err = lab.Etcd(ctx, version, os.Stderr); err != nil {
		return err
	}
	if cfg.Dir, err = os.MkdirTemp("", "twok-memory-"); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Minute)
	defer cancel()
	err = experiment.Memory(ctx, cfg, megabytes, valueSize, func(f experiment.Footprint) {
		fmt.Printf("%-8s  %-15s %8d %13d %15.1f %8.1f\n",
			cfg.Etcd.Version, f.Step, f.WAL/1e6, f.Database/1e6, float64(f.Peak)/1e6, f.Took.Seconds())
	})
	if err == nil {
		return os.RemoveAll(cfg.Dir)
	}
	for _, site := range lab.Sites {
		err = errors.Join(err, os.RemoveAll(filepath.Join(cfg.Dir, site, "data")))
	}
	return fmt.Errorf("%w (logs and traces are in %s)", err, cfg.Dir)
}

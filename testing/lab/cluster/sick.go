package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"twok/testing/lab"
	"twok/testing/lab/network"
)

// An Ailment keeps the site a or b sick but alive, until ctx ends. It is an error if it had no
// effect.
type Ailment func(ctx context.Context, c *Cluster, site string) error

// Sicken gives the sites an ailment. cure ends it, and may be called more than once.
func (c *Cluster) Sicken(ctx context.Context, a Ailment, sites ...string) (cure func() error) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan error, 1)
	go func() { ended <- atOnce(sites, func(site string) error { return a(ctx, c, site) }) }()
	return sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
}

// eachEtcd calls f for whichever etcd runs at a site, again and again until ctx ends.
func (c *Cluster) eachEtcd(ctx context.Context, site string, f func(pid int) error) error {
	effect := errors.New("no etcd has run")
	for ; ctx.Err() == nil; sleep(ctx, 50*time.Millisecond) {
		pid, err := c.Site(site).EtcdPID()
		if err != nil {
			return err
		}
		if pid == 0 {
			continue
		}
		if err := f(pid); effect != nil { // one call has to succeed, and any etcd may end during it
			effect = err
		}
	}
	if effect != nil {
		return fmt.Errorf("make the etcd of %s sick: %w", site, effect)
	}
	return nil
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// SlowSyncs delays each fdatasync of etcd. It needs strace.
func SlowSyncs(delay time.Duration) Ailment {
	return func(ctx context.Context, c *Cluster, site string) error {
		log := filepath.Join(c.Options.Dir, "strace-"+site+".log")
		return c.eachEtcd(ctx, site, func(pid int) error {
			cmd := exec.CommandContext(ctx, "strace", "-f", "-qq", "-o", log, "-e", "trace=fdatasync",
				"-e", "signal=none", "-e", fmt.Sprint("inject=fdatasync:delay_enter=", delay.Microseconds()),
				"-p", strconv.Itoa(pid))
			cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // it then detaches
			cmd.WaitDelay = 10 * time.Second
			out, err := cmd.CombinedOutput()
			if info, statErr := os.Stat(log); statErr != nil || info.Size() == 0 {
				return fmt.Errorf("strace has delayed no call; it needs the right to trace: %v: %s", err, out)
			}
			return nil
		})
	}
}

// Starved lets etcd run for 0.2 to 0.4 s after each pause of 1.5 to 3 s, as a machine does that swaps.
func Starved(seed uint64) Ailment {
	return func(ctx context.Context, c *Cluster, site string) error {
		r := rand.New(rand.NewPCG(seed, uint64(site[0])))
		upToTwice := func(d time.Duration) time.Duration { return d + time.Duration(r.Int64N(int64(d))) }
		return c.eachEtcd(ctx, site, func(pid int) error {
			stopErr := syscall.Kill(pid, syscall.SIGSTOP)
			sleep(ctx, upToTwice(1500*time.Millisecond))
			defer sleep(ctx, upToTwice(170*time.Millisecond))
			return errors.Join(stopErr, syscall.Kill(pid, syscall.SIGCONT))
		})
	}
}

// hiccupsApart lets a pair get over one short fault before the next.
const hiccupsApart = 9 * time.Second

// Stalls has etcd stand still for so long, every few seconds.
func Stalls(length time.Duration) Ailment {
	return func(ctx context.Context, c *Cluster, site string) error {
		return c.eachEtcd(ctx, site, func(pid int) error {
			stopErr := syscall.Kill(pid, syscall.SIGSTOP)
			sleep(ctx, length)
			defer sleep(ctx, hiccupsApart)
			return errors.Join(stopErr, syscall.Kill(pid, syscall.SIGCONT))
		})
	}
}

// Cuts drops all packets between a and b for so long, every few seconds.
func Cuts(length time.Duration) Ailment {
	return func(ctx context.Context, c *Cluster, _ string) error {
		for ; ctx.Err() == nil; sleep(ctx, hiccupsApart) {
			cutErr := c.CutLink()
			sleep(ctx, length)
			if err := errors.Join(cutErr, c.HealLink()); err != nil {
				return err
			}
		}
		return nil
	}
}

// LossyLink drops packets between a and b. Its cure heals every cut.
func LossyLink(loss network.Kind) Ailment {
	return func(ctx context.Context, c *Cluster, site string) error {
		return c.cutUntil(ctx, network.Both(site, lab.Other(site), loss))
	}
}

// LossySite drops packets between a site and all others, as a bad network card does. Its cure heals
// every cut.
func LossySite(loss network.Kind) Ailment {
	return func(ctx context.Context, c *Cluster, site string) error {
		var rules []network.Rule
		for _, other := range slices.Concat(c.Members(), []string{lab.ArbiterSite}, c.Options.Sites) {
			if other != site {
				rules = append(rules, network.Both(site, other, loss)...)
			}
		}
		return c.cutUntil(ctx, rules)
	}
}

func (c *Cluster) cutUntil(ctx context.Context, rules []network.Rule) error {
	if err := c.Cut(rules...); err != nil {
		return err
	}
	<-ctx.Done()
	return c.HealAll()
}

// BusyCPUs runs four processes for each CPU that do nothing but compute. All sites share the CPUs.
func BusyCPUs(ctx context.Context, _ *Cluster, site string) error {
	return atOnce(slices.Repeat([]string{site}, 4*runtime.NumCPU()), func(string) error {
		err := exec.CommandContext(ctx, "sh", "-c", "while :; do :; done").Run()
		if ctx.Err() != nil {
			return nil
		}
		return fmt.Errorf("keep a CPU busy: the loop has ended: %w", err)
	})
}

// UnevenArbiter makes each call of both sites take up to 500 ms longer. It needs Options.Lies.
func UnevenArbiter(ctx context.Context, c *Cluster, _ string) error {
	if c.Liar == nil {
		return errors.New("this arbiter cannot be made uneven: set Options.Lies")
	}
	c.Liar.SetLie(Uneven, "")
	<-ctx.Done()
	c.Liar.SetLie(Honest, "")
	return nil
}

// Together has all of these ailments at once.
func Together(ailments ...Ailment) Ailment {
	return func(ctx context.Context, c *Cluster, site string) error {
		errs := make([]error, len(ailments))
		var g sync.WaitGroup
		for i, a := range ailments {
			g.Go(func() { errs[i] = a(ctx, c, site) })
		}
		g.Wait()
		return errors.Join(errs...)
	}
}

// FullLink sends all that it can to the other member's site, over so many connections, as a backup
// does. It needs Options.Links with a rate.
func FullLink(connections int) Ailment {
	return func(ctx context.Context, c *Cluster, site string) error {
		return c.fillLink(ctx, site, connections)
	}
}

func (c *Cluster) fillLink(ctx context.Context, site string, connections int) error {
	if c.Options.Links == "" {
		return errors.New("a link without a rate cannot be filled: set Options.Links")
	}
	to := lab.Other(site)
	sink, err := c.net.Listen(to, net.JoinHostPort(c.Host(to), "0"))
	if err != nil {
		return err
	}
	defer sink.Close()
	return atOnce(slices.Repeat([]string{site}, connections), func(site string) error {
		out, err := c.net.Dial(ctx, site, sink.Addr().String())
		if err != nil {
			return err
		}
		defer out.Close()
		in, err := sink.Accept()
		if err != nil {
			return err
		}
		defer in.Close()
		go io.Copy(io.Discard, in) // an error here fails the writes too
		defer context.AfterFunc(ctx, func() { out.Close() })()
		for chunk := make([]byte, 16<<10); err == nil; {
			_, err = out.Write(chunk)
		}
		if ctx.Err() != nil {
			return nil
		}
		return err
	})
}

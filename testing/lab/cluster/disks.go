package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"twok/testing/lab"
	"twok/testing/lab/disk"
)

// mountDisks gives a disk to each member, and to twok's own arbiter.
func (c *Cluster) mountDisks(ctx context.Context) error {
	o := c.Options
	if o.Disks == "" {
		return nil
	}
	if c.net == nil {
		return fmt.Errorf("disks: %w", ErrNoNamespaces) // only there are mounts private
	}
	dirs := map[string]string{}
	for _, site := range c.Members() {
		dirs[site] = c.Site(site).DataDir
	}
	if o.Arbiter == "serve" && !o.Lies && o.Mode != "bare" {
		dirs[lab.ArbiterSite] = filepath.Join(o.Dir, "arbiter")
	}
	c.disks = map[string]*disk.Disk{}
	for site, dir := range dirs {
		d, err := disk.New(ctx, o.Disks, dir)
		if err != nil {
			return err
		}
		c.disks[site] = d
	}
	return nil
}

// Disk is the disk of a member's site or of lab.ArbiterSite; nil if the site has none.
func (c *Cluster) Disk(site string) *disk.Disk { return c.disks[site] }

// PowerLoss ends everything at these sites at once, and takes from their disks what was not synced.
// lab.Site.Start and StartArbiter bring them back.
func (c *Cluster) PowerLoss(sites ...string) error {
	for _, site := range sites {
		if c.disks[site] == nil {
			return fmt.Errorf("cut the power of site %s: it has no disk; see Options.Disks", site)
		}
	}
	// The processes end first, because in a real power loss none sees its disk fail.
	if err := atOnce(sites, c.killSite); err != nil {
		return err
	}
	return atOnce(sites, func(site string) error { return c.disks[site].PowerLoss() })
}

func (c *Cluster) killSite(site string) error {
	if site == lab.ArbiterSite {
		return c.KillArbiter()
	}
	return c.Site(site).Kill()
}

func atOnce(sites []string, f func(site string) error) (err error) {
	errs := make(chan error)
	for _, site := range sites {
		go func() { errs <- f(site) }()
	}
	for range sites {
		err = errors.Join(err, <-errs)
	}
	return err
}

// thawDisks comes before the processes are killed, because they cannot end on a frozen disk.
func (c *Cluster) thawDisks() (err error) {
	for _, d := range c.disks {
		err = errors.Join(err, d.Thaw())
	}
	return err
}

// closeDisks leaves a copy of each disk's files where it was mounted, for whoever reads a failure.
func (c *Cluster) closeDisks() (err error) {
	for _, d := range c.disks {
		copied := d.Dir + ".copy"
		if cerr := errors.Join(copyFiles(d, copied), d.Close()); cerr != nil {
			err = errors.Join(err, cerr)
			continue
		}
		err = errors.Join(err, os.Remove(d.Dir), os.Rename(copied, d.Dir))
	}
	c.disks = nil
	return err
}

func copyFiles(d *disk.Disk, to string) error {
	if err := d.Repair(); err != nil { // a disk that has failed may not be readable
		return err
	}
	out, err := exec.Command("cp", "-a", "--sparse=always", d.Dir, to).CombinedOutput()
	if err != nil {
		return fmt.Errorf("copy the files of %s: %w: %s", d.Dir, err, bytes.TrimSpace(out))
	}
	return nil
}

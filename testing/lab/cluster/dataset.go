package cluster

import (
	"context"
	"io"

	"twok/testing/lab"
)

// PrepareDataSet builds what Options.Keys needs. It may download, and so comes before the namespaces.
func PrepareDataSet(ctx context.Context, minor string, log io.Writer) error {
	_, err := lab.Etcdutl(ctx, minor, log)
	return err
}

func (c *Cluster) restoreDataSet(ctx context.Context) error {
	o := c.Options
	if o.Keys == 0 {
		return nil
	}
	// A key takes 1.5 kB on disk. A member may have its database, one set aside, and a snapshot.
	if err := CheckFreeSpace(o.Dir, int64(o.Keys*1500*3*len(c.Members()))); err != nil {
		return err
	}
	etcdutl, err := lab.Etcdutl(ctx, o.Minor, o.Log)
	if err != nil {
		return err
	}
	db, err := lab.DataSet(ctx, o.Minor, o.Keys, o.Log)
	if err != nil {
		return err
	}
	for _, site := range c.Members() {
		if err := c.Site(site).Restore(ctx, etcdutl, db); err != nil {
			return err
		}
	}
	return nil
}

package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// The sizes of the data set, in keys: that of a large Kubernetes cluster, and three times that.
const (
	KubernetesKeys = 300_000
	GrownKeys      = 3 * KubernetesKeys
)

const (
	dataSetValue = 1000 // bytes
	keysPerLease = 1000 // an apiserver uses one lease for so many events
	keysPerTxn   = 100
)

// DataSet returns a database of an etcd release with so many keys like Kubernetes', which
// [Site.Restore] gives to a member. It is filled once, and kept in the cache of the tools.
func DataSet(ctx context.Context, minor string, keys int, log io.Writer) (string, error) {
	bin, err := Etcd(ctx, minor, log)
	if err != nil {
		return "", err
	}
	cache, err := CacheDir("data-set")
	if err != nil {
		return "", err
	}
	dir := filepath.Join(cache, fmt.Sprintf("%s-%d", minor, keys))
	db := filepath.Join(dir, "db")
	what := fmt.Sprintf("%d keys for etcd %s", keys, minor)
	complete := func() bool {
		_, err := os.Stat(db)
		return err == nil
	}
	err = install(ctx, dir, what, log, complete, func(tmp string) error {
		fmt.Fprintf(log, "%s: filling %s\n", what, db)
		return fillDatabase(ctx, bin, tmp, keys)
	})
	if err != nil {
		return "", fmt.Errorf("fill %s: %w", what, err)
	}
	return db, nil
}

// fillDatabase starts a temporary etcd, fills it, and leaves its database as dir/db.
func fillDatabase(ctx context.Context, bin Binaries, dir string, keys int) (err error) {
	ports, err := Ports(2)
	if err != nil {
		return err
	}
	m := Member{Program: bin.Etcd, Name: "filler", DataDir: filepath.Join(dir, "data"),
		ClientURL: fmt.Sprintf("http://127.0.0.1:%d", ports[0]), PeerURL: fmt.Sprintf("http://127.0.0.1:%d", ports[1])}
	procs, err := NewProcesses(nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, procs.Close()) }()
	etcd, err := procs.Start(m.Name, filepath.Join(dir, "etcd.log"), nil, m.Command()...)
	if err != nil {
		return err
	}
	cl, err := Dial(m.ClientURL, nil)
	if err != nil {
		return err
	}
	if err = WaitServing(ctx, cl, etcd); err == nil {
		err = putDataSet(ctx, cl, keys)
	}
	if err := errors.Join(err, cl.Close()); err != nil {
		return err
	}
	etcd.Signal(syscall.SIGTERM)
	etcd.Wait()
	if err := os.Rename(filepath.Join(m.DataDir, "member", "snap", "db"), filepath.Join(dir, "db")); err != nil {
		return err
	}
	return os.RemoveAll(m.DataDir)
}

// putDataSet writes the keys out of order, as a cluster does. Every third is an event with a lease.
func putDataSet(ctx context.Context, cl *clientv3.Client, keys int) error {
	random := rand.NewChaCha8([32]byte{})
	kinds := []string{"events", "pods", "configmaps"}
	var lease clientv3.LeaseID
	var ops []clientv3.Op
	for i := range keys {
		if i%(keysPerLease*len(kinds)) == 0 {
			granted, err := cl.Grant(ctx, 3600)
			if err != nil {
				return err
			}
			lease = granted.ID
		}
		value := make([]byte, dataSetValue)
		if _, err := random.Read(value); err != nil {
			return err
		}
		kind := kinds[i%len(kinds)]
		var options []clientv3.OpOption
		if kind == "events" {
			options = append(options, clientv3.WithLease(lease))
		}
		key := fmt.Sprintf("/registry/%s/namespace-%03d/object-%016x", kind, i%500, random.Uint64())
		ops = append(ops, clientv3.OpPut(key, string(value), options...))
		if len(ops) < keysPerTxn && i < keys-1 {
			continue
		}
		if _, err := cl.Txn(ctx).Then(ops...).Commit(); err != nil {
			return err
		}
		ops = nil
	}
	return nil
}

// Restore makes the data directory of a site that has not run yet from a copy of a database.
func (s *Site) Restore(ctx context.Context, etcdutl, db string) error {
	args := []string{"snapshot", "restore", db, "--skip-hash-check"}
	etcd := s.EtcdArgs()
	for _, flag := range []string{"--name", "--data-dir", "--initial-advertise-peer-urls", "--initial-cluster", "--initial-cluster-token"} {
		args = append(args, flag, etcd[slices.Index(etcd, flag)+1])
	}
	if out, err := exec.CommandContext(ctx, etcdutl, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("restore %s at %s: %w: %s", db, s.Name, err, out)
	}
	return nil
}

package experiment

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab"
	"twok/testing/lab/cluster"
)

// revisions are keys with the revision at which each was acknowledged, or is there.
type revisions map[string]int64

// missing are those that are not there at their revision.
func (w revisions) missing(have revisions) revisions {
	out := revisions{}
	for key, revision := range w {
		if revision != 0 && have[key] != revision {
			out[key] = revision
		}
	}
	return out
}

// fill writes n keys with the prefix, of size bytes each.
func fill(ctx context.Context, cl *clientv3.Client, prefix string, n, size int) error {
	val := strings.Repeat("f", size)
	per := max(1, min(100, 1<<20/(size+64)))
	for i := 0; i < n; i += per {
		var ops []clientv3.Op
		for j := i; j < min(n, i+per); j++ {
			ops = append(ops, clientv3.OpPut(fmt.Sprintf("%s%08d", prefix, j), val))
		}
		if _, err := cl.Txn(ctx).Then(ops...).Commit(); err != nil {
			return fmt.Errorf("fill %s: %w", prefix, err)
		}
	}
	return nil
}

// copyTree copies a directory. Blocks of zeros become holes: a WAL segment is mostly that.
func copyTree(from, to string) error {
	if out, err := exec.Command("cp", "-r", "--sparse=always", from, to).CombinedOutput(); err != nil {
		return fmt.Errorf("copy %s to %s: %w: %s", from, to, err, out)
	}
	return nil
}

// freeURL is a URL on loopback where nobody listens.
func freeURL() (string, error) {
	ports, err := lab.Ports(1)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("http://127.0.0.1:%d", ports[0]), nil
}

// survive starts etcd on a copy of site's directory, reads the keys with the prefix, and kills it.
func survive(ctx context.Context, site *lab.Site, dir, prefix string, flags ...string) (have revisions, took float64, err error) {
	client, err := freeURL()
	if err != nil {
		return nil, 0, err
	}
	peer, err := freeURL()
	if err != nil {
		return nil, 0, err
	}
	cl, err := lab.Dial(client, nil)
	if err != nil {
		return nil, 0, err
	}
	defer cl.Close()
	// Of a flag that is given twice etcd takes the second.
	argv := append(site.EtcdArgs(), "--data-dir", dir, "--listen-client-urls", client, "--listen-peer-urls", peer)
	begin := time.Now()
	x, err := site.Processes().Start("copy", dir+".log", nil, append(argv, flags...)...)
	if err != nil {
		return nil, 0, err
	}
	defer x.End(syscall.SIGKILL, time.Minute)
	if err := lab.WaitServing(ctx, cl, x); err != nil {
		return nil, 0, err
	}
	took = time.Since(begin).Seconds()
	list, err := cl.MemberList(ctx)
	if err == nil && (len(list.Members) != 1 || list.Members[0].ID != list.Header.MemberId) {
		err = fmt.Errorf("%s: it is not alone: %v", dir, list.Members)
	}
	if err != nil {
		return nil, 0, err
	}
	all, _, _, err := cluster.Keys(ctx, cl, prefix, 0)
	have = revisions{}
	for _, kv := range all {
		have[kv.Key] = kv.Mod
	}
	return have, took, err
}

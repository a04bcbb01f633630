package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/protobuf/encoding/protowire"

	"twok/testing/lab"
)

// A v2 key with a TTL makes the leader append a SYNC twice a second, so that its log ends with some
// when the follower is lost. Each member takes over once, and each v2 key reaches both members: by
// the log, or by a snapshot if the lost member returns with an empty disk.
func TestV2Clients(t *testing.T) {
	long(t)
	for name, c := range map[string]struct {
		takeover, snapshotCount string
		losesDisk               bool
	}{
		"restart": {"restart", "100000", false}, "live": {"live", "100000", false},
		"snapshots": {"restart", "20", false}, "empty disk": {"restart", "20", true},
	} {
		t.Run(name, func(t *testing.T) {
			p := prepare(t, "3.5", func(cfg *lab.Config) {
				cfg.EtcdFlags = []string{"--enable-v2", "--snapshot-count", c.snapshotCount}
			})
			for _, site := range lab.Sites {
				p.Site(site).Takeover(c.takeover)
			}
			p.Must(p.Start(p.WaitContext()))
			p.WaitForWhole()
			p.Write()
			var keys []string
			put := func(site string) {
				key := fmt.Sprint("key-", len(keys))
				lab.Eventually(p, "a v2 write at "+site, func(ctx context.Context) error {
					return lab.PutV2(ctx, p.Site(site).ClientURL, key)
				})
				keys = append(keys, key)
			}
			survivor := p.LeaderSite()
			for range lab.Sites {
				lost := lab.Other(survivor)
				put(lost)
				p.Must(p.Site(lost).Kill())
				p.role(survivor, "alone")
				put(survivor)
				if c.losesDisk {
					p.Must(os.RemoveAll(filepath.Join(p.Site(lost).DataDir, "member")))
				}
				p.Must(p.Site(lost).Start())
				p.wholeAndAudited()
				for _, site := range lab.Sites {
					p.Must(lab.CheckV2(p.WaitContext(), p.Site(site).ClientURL, keys))
				}
				survivor = lost
			}
		})
	}
}

// A request that would refuse a claim from the end of the log is named while the pair is whole. A
// delete of the token that was applied, and repaired since, is no such request.
func TestRequestThatIsNotUnderstoodDisarms(t *testing.T) {
	long(t)
	p := start(t, "3.7")
	c := p.Client("a")
	_, err := c.Delete(p.WaitContext(), "/twok/pai", clientv3.WithPrefix())
	p.Must(err)
	lab.Until(p, "the token is written again", func() bool {
		get, err := c.Get(p.WaitContext(), "/twok/pair")
		return err == nil && get.Count == 1
	})
	p.restart("b", "")
	p.WaitForWhole()

	p.Writer.Stop()
	ofNewerClient := &pb.DeleteRangeRequest{Key: []byte("k")}
	ofNewerClient.ProtoReflect().SetUnknown(protowire.AppendVarint(
		protowire.AppendTag(nil, 99, protowire.VarintType), 1))
	_, err = pb.NewKVClient(c.ActiveConnection()).DeleteRange(p.WaitContext(), ofNewerClient)
	p.Must(err)
	p.restart("b", "") // in place of the ten minutes until the next rehearsal
	p.health("b", "the applied request is named", func(h lab.Health) bool {
		return !h.Armed && strings.Contains(h.Remedy, "applied entry") &&
			strings.Contains(h.Remedy, "DeleteRangeRequest has field 99")
	})
}

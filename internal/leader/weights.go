package leader

import (
	"context"
	"encoding/json"
	"fmt"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	etcdapi "twok/internal/etcd/api"
)

// WeightsKey holds the weights that are not zero, as a JSON object by member ID:
//
//	{"weights":{"8e9e05c52164694d":10}}
//
// Each member writes its own weight, and writes it again if the key is deleted or damaged.
const WeightsKey = "/twok/lead"

type weights struct {
	ByID     map[string]int `json:"weights"`
	revision int64          // of the key; zero if there is none
}

func (w weights) of(id uint64) int { return w.ByID[formatID(id)] }

// with sets one weight, and leaves out the members that are not in the list any more.
func (w weights) with(id uint64, weight int, list []etcdapi.Member) weights {
	next := weights{ByID: map[string]int{}, revision: w.revision}
	for _, m := range list {
		n := w.of(m.ID)
		if m.ID == id {
			n = weight
		}
		if n != 0 {
			next.ByID[formatID(m.ID)] = n
		}
	}
	return next
}

// readWeights needs no leader.
func (s *session) readWeights(ctx context.Context) (w weights, err error) {
	err = s.call(ctx, s.timeout, func(ctx context.Context, c *grpc.ClientConn) error {
		read := &pb.RangeRequest{Key: []byte(WeightsKey), Serializable: true}
		resp, err := pb.NewKVClient(c).Range(ctx, read)
		for _, kv := range resp.GetKvs() {
			if json.Unmarshal(kv.Value, &w) != nil {
				w.ByID = nil
			}
			w.revision = kv.ModRevision
		}
		return err
	})
	if err != nil {
		return w, fmt.Errorf("read %s: %w", WeightsKey, err)
	}
	return w, nil
}

// writeWeights does nothing if the key has changed since w was read.
func (s *session) writeWeights(ctx context.Context, w weights) error {
	value, err := json.Marshal(w)
	if err != nil {
		return err
	}
	change := clientv3.OpPut(WeightsKey, string(value))
	if len(w.ByID) == 0 {
		change = clientv3.OpDelete(WeightsKey)
	}
	unchanged := clientv3.Compare(clientv3.ModRevision(WeightsKey), "=", w.revision)
	err = s.call(ctx, s.timeout, func(ctx context.Context, c *grpc.ClientConn) error {
		kv := clientv3.NewKVFromKVClient(pb.NewKVClient(c), nil)
		_, err := kv.Txn(clientv3.WithRequireLeader(ctx)).If(unchanged).Then(change).Commit()
		return err
	})
	if err != nil {
		return fmt.Errorf("write %s: %w", WeightsKey, err)
	}
	return nil
}

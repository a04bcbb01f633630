package sites

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"path"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/testing/lab/consumer"
)

// replay gives each change of a slice to the model of each consumer, for as long as the test runs. Once
// a consumer has a backend, it must have one after every event. The watch is etcd's own, because an
// apiserver's would lose events while the tests restart it.
func (s *testCluster) replay() {
	etcd, err := s.Site("a").Client()
	s.Must(err)
	ctx, done := s.t.Context(), make(chan struct{})
	consumers, events := consumer.All(), 0
	go func() {
		defer close(done)
		watch := etcd.Watch(ctx, "/registry/endpointslices/default/", clientv3.WithPrefix(), clientv3.WithRev(1))
		for resp := range watch {
			for _, e := range resp.Events {
				name := path.Base(string(e.Kv.Key))
				slice, err := s.sliceAt(ctx, name, e.Kv.ModRevision)
				if err != nil {
					return
				}
				events++
				for who, c := range consumers {
					had := c.Route("")
					c.Apply(name, slice)
					if len(had) > 0 && len(c.Route("")) == 0 {
						s.t.Errorf("%s has no backend after revision %d of %s", who, e.Kv.ModRevision, name)
					}
				}
			}
		}
		if ctx.Err() == nil {
			s.t.Error("the watch of the slices has ended early")
		}
	}()
	s.t.Cleanup(func() {
		<-done
		_ = etcd.Close() // it reports the end of the context
		s.t.Logf("%d events were replayed", events)
		for _, zone := range s.zones {
			want := consumers["kube-proxy"].Route(zone)
			for who, c := range consumers {
				if got := c.Route(zone); len(got) == 0 || !slices.Equal(got, want) {
					s.t.Errorf("in the end %s sends zone %s to %v, and kube-proxy to %v", who, zone, got, want)
				}
			}
		}
	})
}

// sliceAt returns a slice as it was at a revision, or nil. It fails only when ctx ends.
func (s *testCluster) sliceAt(ctx context.Context, name string, revision int64) (*consumer.Slice, error) {
	url := fmt.Sprintf("%s?resourceVersionMatch=Exact&resourceVersion=%d", slicesPath, revision)
	for try := 0; ctx.Err() == nil; try++ {
		limited, cancel := context.WithTimeout(ctx, time.Second)
		text, err := s.k.Request(limited, s.zones[try%len(s.zones)], http.MethodGet, url, "")
		cancel()
		var list struct{ Items []consumer.Slice }
		if err != nil || json.Unmarshal([]byte(text), &list) != nil {
			time.Sleep(podInterval)
			continue
		}
		for _, x := range list.Items {
			if x.Metadata.Name == name {
				return &x, nil
			}
		}
		return nil, nil
	}
	return nil, ctx.Err()
}

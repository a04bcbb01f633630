package member

import (
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/protobuf/proto"

	"twok/walsurgery"
)

// DecodeRequest reads the payload of a normal entry. It returns nil for an empty payload and for a
// request to the store of etcd 2 (which etcd 3.5 still proposes); neither touches the key space. An
// error means that the effect on the key space is unknown, because the payload does not decode or
// has a field that etcd 3.5 to 3.7 do not know.
func DecodeRequest(b []byte) (*etcdserverpb.InternalRaftRequest, error) {
	if len(b) == 0 {
		return nil, nil
	}
	r := new(etcdserverpb.InternalRaftRequest)
	if err := proto.Unmarshal(b, r); err != nil {
		if isV2(b) {
			return nil, nil
		}
		return nil, fmt.Errorf("a request that does not decode: %w", err)
	}
	// Field 2 was v2.
	if err := unknownFields(r, 2); err != nil {
		return nil, err
	}
	return r, nil
}

// WritesV2Data says whether a payload writes to the store of etcd 2 on behalf of a client. etcd 3.5
// keeps its members and its version there too, below /0.
func WritesV2Data(b []byte) bool {
	method, path := v2Request(b)
	writes := method == "PUT" || method == "POST"
	return writes && strings.HasPrefix(path, "/") && !strings.HasPrefix(path, "/0/")
}

// LastV2Request returns the index of the last request to the store of etcd 2 after the log's
// snapshot, or zero. etcd 3.7 panics when it replays one.
func LastV2Request(log *walsurgery.Log) (index uint64) {
	for e := range log.From(log.Summary().Snapshot.Index + 1) {
		if e.Kind == walsurgery.KindNormal && isV2(e.Data) {
			index = e.Index
		}
	}
	return index
}

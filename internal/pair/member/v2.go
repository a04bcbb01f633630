package member

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"twok/walsurgery"
)

// This file recognises requests to the v2 store. etcd 3.5 writes them for its own attributes and
// version, and with --enable-v2 for clients, for /health (QGET) and to expire keys (SYNC).

// The fields of etcdserverpb.Request, which etcd 3.7 no longer declares.
const (
	v2Method    protowire.Number = 2
	v2Path      protowire.Number = 3
	v2Value     protowire.Number = 4
	v2PrevValue protowire.Number = 6
	v2LastField protowire.Number = 17
)

// The fields of an InternalRaftRequest that wraps a Request.
const (
	wrapperID      protowire.Number = 1
	wrapperRequest protowire.Number = 2
	wrapperHeader  protowire.Number = 100
)

type v2Request struct{ method, path string }

// decodeV2 says whether a payload is a request to the v2 store, plain or wrapped.
//
// etcd 3.5 and 3.6 apply a payload with field 2 to the v2 store, whatever its method: it is either
// an InternalRaftRequest with v2 set, or no such request at all. etcd 3.7 ignores that field. It
// takes the path of a plain request for a range, or panics, and finds no operation in a wrapped
// one. So no release changes a v3 key for what is accepted here.
func decodeV2(b []byte) (r v2Request, isV2 bool) {
	fields, err := splitFields(b)
	if err != nil {
		return r, false
	}
	if r, isV2 = plainV2(fields); isV2 {
		return r, true
	}
	fields = slices.DeleteFunc(fields,
		func(f field) bool { return f.number == wrapperID || f.number == wrapperHeader })
	if len(fields) != 1 || fields[0].number != wrapperRequest {
		return r, false
	}
	fields, err = splitFields(fields[0].content)
	if err != nil {
		return r, false
	}
	return plainV2(fields)
}

// plainV2 requires a method and a path. etcd encodes both even if they are empty.
func plainV2(fields []field) (r v2Request, isV2 bool) {
	var hasMethod, hasPath bool
	for _, f := range fields {
		want := protowire.VarintType
		if slices.Contains([]protowire.Number{v2Method, v2Path, v2Value, v2PrevValue}, f.number) {
			want = protowire.BytesType
		}
		switch {
		case f.number > v2LastField || f.wireType != want:
			return v2Request{}, false
		case f.number == v2Method:
			r.method = string(f.content)
			hasMethod = true
		case f.number == v2Path:
			r.path = string(f.content)
			hasPath = true
		}
	}
	return r, hasMethod && hasPath
}

// WritesV2Data says whether a payload writes to the v2 store on behalf of a client. etcd 3.5 keeps
// its members and its version there too, below /0.
func WritesV2Data(b []byte) bool {
	r, isV2 := decodeV2(b)
	writes := isV2 && (r.method == "PUT" || r.method == "POST")
	return writes && strings.HasPrefix(r.path, "/") && !strings.HasPrefix(r.path, "/0/")
}

// ChangesV2Data is WritesV2Data, with deletes.
func ChangesV2Data(b []byte) bool {
	r, _ := decodeV2(b)
	return WritesV2Data(b) || r.method == "DELETE"
}

// LastV2Request returns the index of the last request to the v2 store after the log's snapshot, or
// zero. etcd 3.7 panics when it replays one.
func LastV2Request(log *walsurgery.Log) (index uint64) {
	for e := range log.From(log.Summary().Snapshot.Index + 1) {
		if _, isV2 := decodeV2(e.Data); isV2 && e.Kind == walsurgery.KindNormal {
			index = e.Index
		}
	}
	return index
}

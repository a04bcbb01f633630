package lostwrites

import (
	"fmt"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"twok/internal/pair/member"
)

// Value is a value in the database. It is read when it is asked for: what a member wrote alone for
// days need not fit into memory.
type Value struct {
	n   int
	d   *dir
	db  member.Ref // a whole mvccpb.KeyValue
	mem []byte     // instead of db, if that has no place of its own
}

// Len is the length in bytes.
func (v Value) Len() int { return v.n }

// Bytes reads the value. It belongs to the caller.
func (v Value) Bytes() ([]byte, error) {
	if v.n == 0 || v.mem != nil {
		return v.mem, nil
	}
	b, err := v.d.db.Read(v.db)
	if err != nil {
		return nil, err
	}
	var kv mvccpb.KeyValue
	if err := proto.Unmarshal(b, &kv); err != nil {
		return nil, fmt.Errorf("%w: %w", member.ErrDatabase, err)
	}
	return kv.Value, nil
}

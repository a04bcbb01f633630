package member

import (
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// StoredValue is DBFile.Value beside a running etcd, with the errors of StoredMembers. It is for a
// key that was written a short time ago, because the search must fit between two transactions.
func StoredValue(dataDir, key string) (value []byte, err error) {
	_, err = stored(dataDir, func(_ *database, t *tree) (err error) {
		value, err = t.value(key)
		return err
	})
	return value, err
}

// Value is that of a key's newest revision. It is nil if there is no such key.
func (d *DBFile) Value(key string) ([]byte, error) {
	value, err := d.t.value(key)
	return value, d.orEmpty(err)
}

func (t *tree) value(key string) (value []byte, err error) {
	err = t.revisions(true, func(_ Revision, e Element) (bool, error) {
		row, err := e.Value()
		var kv mvccpb.KeyValue
		if err == nil {
			err = proto.Unmarshal(row, &kv)
		}
		if string(kv.Key) != key {
			return false, err
		}
		value = kv.Value
		return true, err
	})
	return value, err
}

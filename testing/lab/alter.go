package lab

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
)

// AddZombie lists a voter in the database of an etcd that does not run, as 3.5 could leave one there
// after Raft had removed it.
func AddZombie(path string, id uint64, peerURL string) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: 5 * time.Second})
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		member := fmt.Appendf(nil, `{"id":%d,"peerURLs":[%q],"name":"zombie"}`, id, peerURL)
		return tx.Bucket([]byte("members")).Put(fmt.Appendf(nil, "%x", id), member)
	})
	return errors.Join(err, db.Close())
}

// AlterValue changes the last byte of a key's newest value in the database of an etcd that does not run.
func AlterValue(path, key string) error {
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{Timeout: 5 * time.Second})
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte("key"))
		if b == nil {
			return errors.New("it has no bucket \"key\"")
		}
		for c, k, v := b.Cursor(), []byte(nil), []byte(nil); ; {
			if k == nil {
				k, v = c.Last()
			} else {
				k, v = c.Prev()
			}
			if k == nil {
				return fmt.Errorf("it does not hold %s", key)
			}
			var kv mvccpb.KeyValue
			if err := proto.Unmarshal(v, &kv); err != nil {
				return fmt.Errorf("revision %x: %w", k, err)
			}
			if string(kv.Key) != key || len(kv.Value) == 0 {
				continue
			}
			kv.Value[len(kv.Value)-1] ^= 1
			v, err := proto.Marshal(&kv)
			if err != nil {
				return err
			}
			return b.Put(bytes.Clone(k), v)
		}
	})
	if err = errors.Join(err, db.Close()); err != nil {
		return fmt.Errorf("alter %s: %w", path, err)
	}
	return nil
}

package backup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/arbiter"
)

// The keys in etcd. None of their values is a secret, so a snapshot does not yield the backup key.
const (
	Prefix = "/twok/backup/"
	// KeyIDKey names the key with which the pair writes.
	KeyIDKey = Prefix + "key"
	// requestPrefix is followed by the ID of a member that lacks that key. The value is a public key
	// which the member has made for this request, and then the answer that is encrypted to it.
	requestPrefix = Prefix + "request/"
)

const leaseTTL = 60

// Sharing gives both members the same key. The arbiter's site takes no part in that.
type Sharing struct {
	DataDir string
	// OnGiven is called with the ID of each member that has got the keys.
	OnGiven func(member string)

	asking *age.HybridIdentity // nil: this process has not asked
}

// Round does what is due: it makes the pair's first key, asks for a missing one, or answers a
// request. It returns the pair's key, or ErrNoKey while this member waits for it.
func (s *Sharing) Round(ctx context.Context, c *clientv3.Client, self uint64) (Key, error) {
	keys, err := StoredKeys(s.DataDir)
	if err != nil {
		return Key{}, err
	}
	found, err := c.Get(ctx, Prefix, clientv3.WithPrefix(), clientv3.WithSerializable())
	if err != nil {
		return Key{}, err
	}
	if len(found.Kvs) == 0 || string(found.Kvs[0].Key) != KeyIDKey { // it sorts first
		return s.propose(ctx, c, keys)
	}
	id := string(found.Kvs[0].Value)
	key, has := keys.Find(id)
	own := requestPrefix + arbiter.FormatID(self)
	var request *mvccpb.KeyValue
	for _, kv := range found.Kvs[1:] {
		if string(kv.Key) == own {
			request = kv
		} else if has {
			err = errors.Join(err, s.answer(ctx, c, kv, keys))
		}
	}
	if has {
		return key, err
	}
	keys, err = s.ask(ctx, c, own, request)
	if key, has := keys.Find(id); has || err != nil {
		return key, err
	}
	return Key{}, fmt.Errorf("this member has not got key %.12q from the other one: %w", id, ErrNoKey)
}

// propose names the pair's first key. Only the member that wins the name stores its key, so that
// neither has one that is not the pair's. Until then the name is leased: a crash frees it again.
func (s *Sharing) propose(ctx context.Context, c *clientv3.Client, keys Keys) (key Key, err error) {
	if len(keys) > 0 {
		key = keys[len(keys)-1]
	} else if key, err = NewKey(); err != nil {
		return Key{}, err
	}
	lease, err := c.Grant(ctx, leaseTTL)
	if err != nil {
		return Key{}, err
	}
	won, err := c.Txn(ctx).If(clientv3.Compare(clientv3.CreateRevision(KeyIDKey), "=", 0)).
		Then(clientv3.OpPut(KeyIDKey, key.ID(), clientv3.WithLease(lease.ID))).Commit()
	if err != nil {
		return Key{}, err
	}
	if !won.Succeeded {
		return Key{}, fmt.Errorf("the other member has made one first: %w", ErrNoKey)
	}
	if _, err := StoreKeys(s.DataDir, key); err != nil {
		return Key{}, err
	}
	_, err = c.Txn(ctx).If(clientv3.Compare(clientv3.Value(KeyIDKey), "=", key.ID())).
		Then(clientv3.OpPut(KeyIDKey, key.ID())).Commit()
	return key, err
}

// ask returns the stored keys once the answer has come.
func (s *Sharing) ask(ctx context.Context, c *clientv3.Client, name string,
	request *mvccpb.KeyValue) (_ Keys, err error) {
	if s.asking != nil && request != nil {
		if string(request.Value) == s.asking.Recipient().String() {
			return nil, nil
		}
		asking := s.asking
		s.asking = nil // nobody can read the answer again, and a bad one is asked for anew
		keys, err := openAnswer(request.Value, asking)
		if err != nil {
			return nil, fmt.Errorf("the answer in %s: %w", name, err)
		}
		return StoreKeys(s.DataDir, keys...)
	}
	asking, err := age.GenerateHybridIdentity()
	if err != nil {
		return nil, err
	}
	lease, err := c.Grant(ctx, leaseTTL)
	if err == nil {
		_, err = c.Put(ctx, name, asking.Recipient().String(), clientv3.WithLease(lease.ID))
	}
	if err == nil {
		s.asking = asking
	}
	return nil, err
}

func openAnswer(answer []byte, asking age.Identity) (Keys, error) {
	plain, err := age.Decrypt(bytes.NewReader(answer), asking)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(plain)
	if err != nil {
		return nil, err
	}
	return ParseKeys(string(text))
}

func (s *Sharing) answer(ctx context.Context, c clientv3.KV, request *mvccpb.KeyValue,
	keys Keys) error {
	name := string(request.Key)
	member, isRequest := strings.CutPrefix(name, requestPrefix)
	recipient, err := age.ParseHybridRecipient(string(request.Value))
	if isAnswered := err != nil; isAnswered || !isRequest {
		return nil
	}
	var answer bytes.Buffer
	w, err := age.Encrypt(&answer, recipient)
	if err != nil {
		return err
	}
	_, err = io.WriteString(w, keys.Text())
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	done, err := c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(name), "=", request.ModRevision)).
		Then(clientv3.OpPut(name, answer.String(), clientv3.WithIgnoreLease())).Commit()
	if err == nil && done.Succeeded {
		s.OnGiven(member)
	}
	return err
}

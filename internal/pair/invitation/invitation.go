package invitation

import (
	"bytes"
	"context"
	"crypto/hpke"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"twok/internal/clock"
	etcdapi "twok/internal/etcd/api"
	"twok/internal/etcd/membership"
	"twok/internal/paircert"
	"twok/internal/textfile"
)

// Key has the latest message. docs/design/formats.md describes it.
const Key = "/twok/invitation"

// Interval is how often each side looks for the other's message.
const Interval = 500 * time.Millisecond

// ErrOver means that asking again does not help.
var ErrOver = errors.New("the invitation was used, replaced, or has expired")

// pending is the file of an open invitation.
type pending struct {
	Secret   Secret    `json:"secret"`
	Until    time.Time `json:"until"`
	Contents []byte    `json:"contents"`
}

// Offer replaces an earlier invitation.
func (s Secret) Offer(ctx context.Context, c *clientv3.Client, dir paircert.Directory,
	contents []byte, until time.Time) error {
	file, err := json.Marshal(pending{s, until, contents})
	if err != nil {
		return err
	}
	if err := dir.Write(dir.Invitation(), file); err != nil {
		return err
	}
	lease, err := c.Grant(ctx, int64(time.Until(until).Seconds()))
	if err != nil {
		return err
	}
	sealed, err := s.seal(message{})
	if err == nil {
		_, err = c.Put(ctx, Key, sealed, clientv3.WithLease(lease.ID))
	}
	return err
}

// Fetch waits for the agent's answer until ctx ends.
func (s Secret) Fetch(ctx context.Context, c clientv3.KV) ([]byte, error) {
	key, err := kem.GenerateKey()
	if err != nil {
		return nil, err
	}
	request := message{Recipient: key.PublicKey().Bytes()}
	for {
		m, revision, err := s.read(ctx, c)
		switch {
		case err != nil:
		case !bytes.Equal(m.Recipient, request.Recipient):
			err = s.replace(ctx, c, revision, request)
		case m.Contents != nil:
			return hpke.Open(key, kdf, aead, []byte(Key), m.Contents)
		}
		if err != nil {
			return nil, err
		}
		if !clock.Sleep(ctx, Interval) {
			return nil, ctx.Err()
		}
	}
}

// Answer serves a request, or ends the invitation. Without an open one it does not call etcd.
func Answer(ctx context.Context, c *clientv3.Client, dir paircert.Directory, now time.Time) error {
	file, err := textfile.ReadBytes(dir.Invitation())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	var p pending
	if err := json.Unmarshal(file, &p); err != nil {
		return fmt.Errorf("%s: %w", dir.Invitation(), err)
	}
	if now.After(p.Until) { // the key's lease may not be over, because a restart of etcd renews it
		return end(ctx, c, dir)
	}
	// This also works while the second voter is down.
	list, err := c.MemberList(ctx, clientv3.WithSerializable())
	if err != nil {
		return err
	}
	if membership.VotersOf(etcdapi.Configuration(etcdapi.Listed(list.Members))).Count > 1 {
		return end(ctx, c, dir)
	}
	return p.answer(ctx, c)
}

// end deletes the secrets first, because etcd may not take a write.
func end(ctx context.Context, c *clientv3.Client, dir paircert.Directory) error {
	removeErr := os.Remove(dir.Invitation())
	_, err := c.Delete(ctx, Key)
	return errors.Join(removeErr, err)
}

func (p pending) answer(ctx context.Context, c clientv3.KV) error {
	m, revision, err := p.Secret.read(ctx, c)
	switch {
	case errors.Is(err, ErrOver): // as between the two writes of Offer
		return nil
	case err != nil || m.Recipient == nil || m.Contents != nil:
		return err
	}
	recipient, err := kem.NewPublicKey(m.Recipient)
	if err != nil {
		return err
	}
	m.Contents, err = hpke.Seal(recipient, kdf, aead, []byte(Key), p.Contents)
	if err != nil {
		return err
	}
	return p.Secret.replace(ctx, c, revision, m)
}

package invitation

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/hpke"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// Snapshots are kept for years, so the key exchange is one that resists quantum computers.
var (
	kem  = hpke.MLKEM768X25519()
	kdf  = hpke.HKDFSHA256()
	aead = hpke.AES256GCM()
)

// Secret is the random part of the text that a person carries to the new machine.
type Secret []byte

// message is empty until a machine asks.
type message struct {
	Recipient []byte `json:"recipient,omitempty"` // that machine's public key
	Contents  []byte `json:"contents,omitempty"`  // the agent's answer, sealed to it
}

func (s Secret) cipher() (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, s, nil, Key, 32)
	if err != nil {
		return nil, err
	}
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}

func (s Secret) seal(m message) (string, error) {
	plain, jsonErr := json.Marshal(m)
	gcm, err := s.cipher()
	if err := errors.Join(jsonErr, err); err != nil {
		return "", err
	}
	return string(gcm.Seal(nil, nil, plain, nil)), nil
}

func (s Secret) open(sealed []byte) (m message, err error) {
	gcm, err := s.cipher()
	if err != nil {
		return m, err
	}
	plain, err := gcm.Open(nil, nil, sealed, nil)
	if err != nil {
		return m, ErrOver
	}
	err = json.Unmarshal(plain, &m)
	return m, err
}

func (s Secret) read(ctx context.Context, c clientv3.KV) (m message, revision int64, err error) {
	get, err := c.Get(ctx, Key)
	switch {
	case err != nil:
		return m, 0, fmt.Errorf("read %s: %w", Key, err)
	case len(get.Kvs) == 0:
		return m, 0, ErrOver
	}
	m, err = s.open(get.Kvs[0].Value)
	return m, get.Kvs[0].ModRevision, err
}

// replace does nothing if the key has changed since that revision. The next read shows it.
func (s Secret) replace(ctx context.Context, c clientv3.KV, revision int64, m message) error {
	sealed, err := s.seal(m)
	if err != nil {
		return err
	}
	_, err = c.Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(Key), "=", revision)).
		Then(clientv3.OpPut(Key, sealed, clientv3.WithIgnoreLease())).Commit()
	if err != nil {
		return fmt.Errorf("write %s: %w", Key, err)
	}
	return nil
}

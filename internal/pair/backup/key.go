package backup

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"filippo.io/age"

	"twok/internal/pair/member"
	"twok/internal/textfile"
)

// KeyFile has the keys of a member, in its data directory, because that is the one place that every
// kind of installation can write and keeps.
const KeyFile = "twok-backup.key"

// Key encrypts and authenticates backups. Its text is an identity of age.
type Key struct{ identity *age.HybridIdentity }

// NewKey returns a random key.
func NewKey() (Key, error) {
	identity, err := age.GenerateHybridIdentity()
	return Key{identity}, err
}

// ID names a key, and is no secret.
func (k Key) ID() string { return hex.EncodeToString(k.mac("key")[:6]) }

func (k Key) mac(text string) []byte {
	mac := hmac.New(sha256.New, []byte(k.identity.String()))
	mac.Write([]byte("twok-backup-1 " + text))
	return mac.Sum(nil)
}

// Keys are all that a pair has used. None is dropped, because older backups need it.
type Keys []Key

// ParseKeys reads a file of identities, as age does. Its errors do not repeat the text.
func ParseKeys(text string) (keys Keys, err error) {
	for i, line := range textfile.Entries(text) {
		identity, err := age.ParseHybridIdentity(strings.TrimSpace(line))
		if err != nil {
			return nil, fmt.Errorf("key %d is damaged, or is no backup key: a key has 77 characters, "+
				"and begins with AGE-SECRET-KEY-PQ-1", i+1)
		}
		keys = keys.With(Key{identity})
	}
	if len(keys) == 0 {
		return nil, errors.New("it holds no backup key")
	}
	return keys, nil
}

// HasKey tells a text with a key from the name of a file.
func HasKey(text string) bool { return strings.Contains(text, "AGE-SECRET-KEY-") }

// ReadKeys reads a file that Text has written.
func ReadKeys(path string) (Keys, error) {
	if HasKey(path) { // from a variable; an error would repeat it
		return nil, errors.New("it has a key in place of a file's name")
	}
	text, err := textfile.Read(path)
	if err != nil {
		return nil, err
	}
	keys, err := ParseKeys(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return keys, nil
}

// StoredKeys returns those of a data directory, which may have none.
func StoredKeys(dataDir string) (Keys, error) {
	keys, err := ReadKeys(filepath.Join(dataDir, KeyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return keys, err
}

// StoreKeys adds keys to those of a data directory, and returns all of them.
func StoreKeys(dataDir string, more ...Key) (Keys, error) {
	stored, err := StoredKeys(dataDir)
	all := stored.With(more...)
	if err != nil || len(all) == len(stored) {
		return stored, err
	}
	return all, member.WriteDurably(filepath.Join(dataDir, KeyFile), []byte(all.Text()))
}

// With appends those that are new.
func (keys Keys) With(more ...Key) Keys {
	for _, k := range more {
		if _, has := keys.Find(k.ID()); !has {
			keys = append(slices.Clip(keys), k)
		}
	}
	return keys
}

// Find returns the key with an ID.
func (keys Keys) Find(id string) (Key, bool) {
	i := slices.IndexFunc(keys, func(k Key) bool { return k.ID() == id })
	if i < 0 {
		return Key{}, false
	}
	return keys[i], true
}

// Text is the secret form of the keys.
func (keys Keys) Text() string {
	var text strings.Builder
	for _, k := range keys {
		fmt.Fprintf(&text, "# twok backup key %s\n%s\n", k.ID(), k.identity)
	}
	return text.String()
}

package backup

import (
	"crypto/hmac"
	"errors"
	"io"
	"slices"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"
)

// window bounds the memory of the compression. A database repeats itself only within a few pages.
const window = 1 << 20

// header is a skippable frame of zstd (RFC 8878, 3.1.2) with the HMAC of the name.
func header(key Key, it Item) []byte {
	mac := key.mac(it.stem())
	return slices.Concat([]byte{0x50, 0x2a, 0x4d, 0x18, byte(len(mac)), 0, 0, 0}, mac)
}

// Sealer compresses and encrypts. It keeps its buffers from one object to the next, and is for one
// goroutine.
type Sealer struct{ zstd *zstd.Encoder }

// Seal writes the content of an object, of which fill writes the plain text. it.KeyID names key.
func (s *Sealer) Seal(to io.Writer, key Key, it Item, fill func(io.Writer) error) error {
	encrypted, err := age.Encrypt(to, key.identity.Recipient())
	if err != nil {
		return err
	}
	if _, err := encrypted.Write(header(key, it)); err != nil {
		return err
	}
	if s.zstd == nil {
		// age has the checksum. A snapshot is compressed while its next part arrives.
		goroutines := 1
		if it.Folder == Snapshots {
			goroutines = 2
		}
		s.zstd, err = zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest),
			zstd.WithWindowSize(window), zstd.WithEncoderCRC(false),
			zstd.WithEncoderConcurrency(goroutines))
		if err != nil {
			return err
		}
	}
	s.zstd.Reset(encrypted)
	return errors.Join(fill(s.zstd), s.zstd.Close(), encrypted.Close())
}

// unseal writes the plain text. After an error, what it has written must be discarded.
func unseal(to io.Writer, from io.Reader, key Key, it Item) error {
	decrypted, err := age.Decrypt(from, key.identity)
	if err != nil {
		return err
	}
	want := header(key, it)
	got := make([]byte, len(want))
	if _, err := io.ReadFull(decrypted, got); err != nil {
		return err
	}
	if !hmac.Equal(got, want) {
		return errors.New("it was not written under this name with the backup key")
	}
	plain, err := zstd.NewReader(decrypted)
	if err != nil {
		return err
	}
	defer plain.Close()
	_, err = plain.WriteTo(to)
	return err
}

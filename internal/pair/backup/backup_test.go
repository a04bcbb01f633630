package backup

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"twok/arbiter"
	"twok/internal/pair/backup/objects"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newKey(t *testing.T) Key {
	key, err := NewKey()
	must(t, err)
	return key
}

// put stores an item with this content, sealed with key as if it were named claimed.
func put(t *testing.T, repo Repository, key Key, it, claimed Item, content []byte) Item {
	var sealed bytes.Buffer
	must(t, new(Sealer).Seal(&sealed, key, claimed, func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	}))
	it.Size = int64(sealed.Len())
	it.Stored = it.Size
	must(t, repo.Put(t.Context(), it, &sealed, Limit(0)))
	return it
}

func TestOnlyWhatWasWrittenIsRead(t *testing.T) {
	dir, key := t.TempDir(), newKey(t)
	repo := Repository{Store: objects.Dir(dir), Keys: Keys{newKey(t), key}}
	content := bytes.Repeat([]byte("a secret "), 100)
	content = append(content, make([]byte, 200_000)...)
	_, err := rand.NewChaCha8([32]byte{}).Read(content[900:])
	must(t, err)
	it := Item{Folder: Snapshots, Time: time.UnixMilli(1e12).UTC(), KeyID: key.ID(), Revision: 1 << 45,
		Origin: Origin{PairOf(arbiter.Record{ID: "a_record.1"}), 7, 1 << 63}, End: Position{9, 7 << 32, 5}}
	it = put(t, repo, key, it, it, content)
	must(t, os.WriteFile(filepath.Join(dir, "snapshots", "notes.txt"), nil, 0o600))
	listed, err := repo.List(t.Context(), Snapshots, Log)
	if err != nil || !slices.Equal(listed, []Item{it}) {
		t.Fatalf("listed %+v, %v; want %+v", listed, err, it)
	}
	var got bytes.Buffer
	if err := repo.Fetch(t.Context(), it, &got); err != nil || !bytes.Equal(got.Bytes(), content) {
		t.Fatalf("%d bytes of %d: %v", got.Len(), len(content), err)
	}

	path := filepath.Join(dir, it.Name())
	stored, err := os.ReadFile(path)
	must(t, err)
	if bytes.Contains(stored, []byte("secret")) {
		t.Error("the object has plain text")
	}
	identities, err := age.ParseIdentities(strings.NewReader(repo.Keys.Text()))
	must(t, err)
	decrypted, err := age.Decrypt(bytes.NewReader(stored), identities...)
	must(t, err)
	plain, err := zstd.NewReader(decrypted)
	must(t, err)
	defer plain.Close()
	if byTools, err := io.ReadAll(plain); err != nil || !bytes.Equal(byTools, content) {
		t.Errorf("age and zstd alone give %d bytes: %v", len(byTools), err)
	}

	refused := func(what string, repo Repository, it Item, want error) {
		t.Helper()
		if err := repo.Fetch(t.Context(), it, io.Discard); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", what, err, want)
		}
	}
	refused("another key", Repository{Store: repo.Store, Keys: repo.Keys[:1]}, it, ErrNoKey)
	newer := it
	newer.Generation++
	refused("an old object under a new name", repo, put(t, repo, key, newer, it, content), ErrDamaged)
	for _, at := range []int{0, 60, 300, len(stored) / 2, len(stored) - 1} {
		changed := bytes.Clone(stored)
		changed[at] ^= 1
		must(t, os.WriteFile(path, changed, 0o600))
		refused("a changed bit", repo, it, ErrDamaged)
		must(t, os.WriteFile(path, stored[:at], 0o600))
		refused("a store that hides a truncation", repo, it, ErrDamaged)
	}

	var forged bytes.Buffer
	w, err := age.Encrypt(&forged, key.identity.Recipient())
	must(t, err)
	_, err = w.Write(header(newKey(t), it))
	must(t, errors.Join(err, w.Close(), os.WriteFile(path, forged.Bytes(), 0o600)))
	refused("an object made with the public key", repo, it, ErrDamaged)
}

func TestKeyFiles(t *testing.T) {
	keys := Keys{newKey(t), newKey(t)}
	dir := t.TempDir()
	for _, text := range []string{keys.Text(), "\ufeff" + strings.ReplaceAll(keys.Text(), "\n", " \r\n"),
		keys.Text() + keys.Text()} {
		must(t, os.WriteFile(filepath.Join(dir, "saved"), []byte(text), 0o600))
		if got, err := ReadKeys(filepath.Join(dir, "saved")); err != nil || got.Text() != keys.Text() {
			t.Errorf("%d keys: %v", len(got), err)
		}
	}
	secret := keys[0].identity.String()
	for _, text := range []string{"", "# only a comment\n", secret[:70], keys[0].identity.Recipient().String()} {
		if _, err := ParseKeys(text); err == nil || strings.Contains(err.Error(), secret[20:40]) {
			t.Errorf("%.20q: %v", text, err)
		}
	}
	for _, key := range []Key{keys[0], keys[1], keys[0]} {
		_, err := StoreKeys(dir, key)
		must(t, err)
	}
	stored, err := StoredKeys(dir)
	info, statErr := os.Stat(filepath.Join(dir, KeyFile))
	must(t, errors.Join(err, statErr))
	if stored.Text() != keys.Text() || info.Mode().Perm() != 0o600 {
		t.Errorf("%d keys, mode %v", len(stored), info.Mode())
	}
}

func TestExpired(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 0))
		var items []Item
		for i := range random.IntN(30) {
			items = append(items, Item{Folder: []Folder{Snapshots, Log}[random.IntN(2)],
				Time:   time.Unix(random.Int64N(1000), 0), // clocks are wrong
				Origin: Origin{Pair: []string{"ours", "ours", "clone"}[random.IntN(3)], Generation: 1 + random.Uint64N(3)},
				End:    Position{Index: uint64(i), Term: 2}, Size: 4, Stored: min(4, 3+random.Int64N(5))})
		}
		slices.SortFunc(items, Item.Compare)
		by, keep := Origin{Pair: "ours", Generation: 2 + random.Uint64N(2)}, random.IntN(5)
		expired := Expired(items, by, keep)
		left := Select(items, func(it Item) bool { return !slices.Contains(expired, it) })
		ours := OfPair(items, "ours")
		whole, wholeLeft := WholeSnapshots(ours), WholeSnapshots(OfPair(left, "ours"))
		want := whole[len(whole)-min(max(keep, 1), len(whole)):]
		if len(ours) > 0 && ours[len(ours)-1].Generation > by.Generation || len(whole) == 0 {
			want = whole
			if len(expired) > 0 {
				t.Fatalf("seed %d: deleted by an overridden member, or without a snapshot: %+v", seed, expired)
			}
		}
		if !slices.Equal(wholeLeft, want) || len(OfPair(expired, "clone")) > 0 {
			t.Fatalf("seed %d: keep %d of %+v: %+v", seed, keep, items, left)
		}
		for _, it := range expired {
			if base := want[max(len(want)-2, 0)]; it.Folder == Log && it.Compare(base) > 0 {
				t.Fatalf("seed %d: the log after %+v is deleted", seed, base)
			}
		}
	}
}

// A clone that recreates the record reads the original's backups once, and writes its own.
func TestPairToRead(t *testing.T) {
	original, clone := arbiter.Record{ID: "r", CreatedAt: 1}, arbiter.Record{ID: "r", CreatedAt: 2}
	items := []Item{{Origin: Origin{Pair: PairOf(arbiter.Record{ID: "other"})}}, {Origin: Origin{Pair: PairOf(original)}}}
	check := func(reader arbiter.Record, want string) {
		t.Helper()
		if got, err := PairToRead(items, reader); got != want || (err != nil) != (want == "") {
			t.Errorf("%+v reads %q, %v; want %q", reader, got, err, want)
		}
	}
	check(clone, PairOf(original))
	items = append(items, Item{Origin: Origin{Pair: PairOf(clone)}})
	check(original, PairOf(original))
	check(clone, PairOf(clone))
	check(arbiter.Record{ID: "r"}, "")
}

func TestLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		n, err := io.Copy(io.Discard, paced{t.Context(), bytes.NewReader(make([]byte, 10_000_000)), Limit(1_000_000)})
		if took := time.Since(begin); err != nil || n != 10_000_000 || took.Round(time.Second) != 10*time.Second {
			t.Errorf("%d bytes in %v: %v", n, took, err)
		}
	})
}

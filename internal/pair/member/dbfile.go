package member

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"

	"golang.org/x/sys/unix"

	etcdapi "twok/internal/etcd/api"
)

// DBFile is a database that nobody uses, such as one in a directory that was set
// aside. It is read page by page, without a lock, without bbolt and without a change,
// the access time included where the file system lets this user say so. Its methods may be
// called by several goroutines, but all except Read by one at a time.
type DBFile struct {
	f  *os.File
	t  *tree
	tx uint64 // the transaction that it is read as of
}

// errEmpty: the database has no bytes (etcd ended while it created it). It holds nothing, and etcd
// can start on it.
var errEmpty = errors.New("the database file is empty")

// Ref is where a value is in the file.
type Ref struct{ Off, Len int64 }

const (
	metaMagic   = 0xED0CDAED
	metaVersion = 2
	metaLen     = 64 // checksum included
)

// OpenDB opens a database file for reading. Errors: fs.ErrNotExist; ErrDatabase if neither of
// its two metadata pages is whole or the file is shorter than they say; or of the file system.
func OpenDB(path string) (*DBFile, error) {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOATIME, 0)
	if errors.Is(err, unix.EPERM) { // only the owner may ask for O_NOATIME
		f, err = os.Open(path)
	}
	if err != nil {
		return nil, fmt.Errorf("open database: %w", err)
	}
	return newDBFile(f)
}

// newDBFile takes over f. On an error f is closed.
func newDBFile(f *os.File) (*DBFile, error) {
	d := &DBFile{f: f}
	if err := d.open(); err != nil {
		f.Close()
		return nil, damaged(f.Name(), err)
	}
	return d, nil
}

// damaged makes an error ErrDatabase. It returns nil for nil.
func damaged(path string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("read database %s: %w: %w", path, ErrDatabase, err)
}

// orEmpty is the error of a reader to which a bucket that does not exist is an empty one.
func (d *DBFile) orEmpty(err error) error {
	if errors.Is(err, errNoBucket) {
		return nil
	}
	return damaged(d.f.Name(), err)
}

// meta is a metadata page as bbolt writes it (internal/common/meta.go): magic u32, version u32,
// page size u32, flags u32, root page u64, sequence u64, free list u64, high water mark u64,
// transaction u64, FNV-64a of all that.
type meta struct{ pageSize, root, pages, tx uint64 }

func parseMeta(b []byte) (meta, bool) {
	if len(b) < headerLen+metaLen {
		return meta{}, false
	}
	b = b[headerLen : headerLen+metaLen]
	u := binary.NativeEndian.Uint32
	w := binary.NativeEndian.Uint64
	sum := fnv.New64a()
	sum.Write(b[:metaLen-8])
	m := meta{pageSize: uint64(u(b[8:])), root: w(b[16:]), pages: w(b[40:]), tx: w(b[48:])}
	return m, u(b) == metaMagic && u(b[4:]) == metaVersion && w(b[56:]) == sum.Sum64() &&
		m.pageSize >= 512 && m.pageSize <= 1<<20
}

func (d *DBFile) open() error {
	st, err := d.f.Stat()
	if err != nil {
		return err
	}
	if !st.Mode().IsRegular() {
		return errors.New("it is not a file")
	}
	if st.Size() == 0 {
		return errEmpty
	}
	b := make([]byte, headerLen+metaLen)
	at := func(off int64) (meta, bool) {
		if _, err := d.f.ReadAt(b, off); err != nil {
			return meta{}, false
		}
		return parseMeta(b)
	}
	// The second metadata page lies one page further on, and only the first says how long a page is
	// (bbolt db.go, getPageSize).
	best, ok := at(0)
	sizes := []uint64{best.pageSize}
	if !ok {
		sizes = nil
		for s := uint64(1024); s <= 1<<24; s *= 2 {
			sizes = append(sizes, s)
		}
	}
	for _, s := range sizes {
		if m, good := at(int64(s)); good && m.pageSize == s && (!ok || m.tx > best.tx) {
			best = m
			ok = true
		}
	}
	if !ok {
		return errors.New("neither metadata page is intact")
	}
	if best.pages > uint64(st.Size())/best.pageSize {
		return fmt.Errorf("the file has %d bytes, its %d pages need more: it is truncated",
			st.Size(), best.pages)
	}
	d.tx = best.tx
	d.t = &tree{r: d.f, pageSize: int64(best.pageSize), pages: best.pages, root: best.root}
	return nil
}

func (d *DBFile) Close() error { return d.f.Close() }

// Each visits the elements of a bucket in the order of their keys until visit says stop. A bucket
// that does not exist has none. The error is visit's, or ErrDatabase.
func (d *DBFile) Each(bucket string, visit func(Element) (stop bool, err error)) error {
	var visitErr error
	err := d.t.each(bucket, false, func(e Element) (stop bool, _ error) {
		stop, visitErr = visit(e)
		return stop || visitErr != nil, nil
	})
	return cmp.Or(visitErr, d.orEmpty(err))
}

// Applied is consistent_index, which is zero if nothing was applied.
func (d *DBFile) Applied() (uint64, error) {
	var db database
	err := db.readApplied(d.t)
	return db.applied, d.orEmpty(err)
}

// Members is the member list as of Applied.
func (d *DBFile) Members() ([]etcdapi.Member, error) {
	var db database
	err := d.t.each(bucketMembers, false, db.member)
	return db.members, d.orEmpty(err)
}

// Compacted is the revision below which others may be gone, or zero.
func (d *DBFile) Compacted() (int64, error) {
	p, err := readProgress(d.t)
	return max(p.scheduled, p.finished), d.orEmpty(err)
}

// Revisions visits the key bucket, oldest first. Any error, visit's too, is ErrDatabase.
func (d *DBFile) Revisions(visit func(Revision, Element) (stop bool, err error)) error {
	return d.orEmpty(d.t.revisions(false, visit))
}

// Ref is where the value is, for Read. It is false in a small bucket that is stored inline.
func (e Element) Ref() (Ref, bool) {
	if e.g.r == nil {
		return Ref{}, false
	}
	return Ref{Off: e.g.off + e.valueOff, Len: e.valueSize}, true
}

// Read reads a value again.
func (d *DBFile) Read(r Ref) ([]byte, error) {
	b := make([]byte, r.Len)
	if _, err := d.f.ReadAt(b, r.Off); err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, damaged(d.f.Name(), err)
	}
	return b, nil
}

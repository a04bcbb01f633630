package member

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// tree reads the buckets of a bbolt file page by page and trusts none of them: bbolt's
// own cursor follows a page that points back to an ancestor until memory is used up, which ends the
// process. DBFile chooses the metadata page; the rest is this:
//
//	page     id u64, flags u16 (1 branch, 2 leaf), count u16, overflow u32; then count elements
//	branch   pos u32 (from the element to its key), key size u32, page u64
//	leaf     flags u32 (1: a bucket), pos u32, key size u32, value size u32; value after the key
//	bucket   root page u64 (0: one leaf page follows in the value), sequence u64
//
// (bbolt internal/common/page.go, bucket.go; the same from 1.3 to 1.5; native byte order.)
type tree struct {
	r          io.ReaderAt
	pageSize   int64
	pages      uint64 // high water mark: pages from here on are not in use
	root       uint64
	visitsLeft uint64 // visits of pages that the walk of one bucket may still make
}

const (
	flagBranch, flagLeaf = 1, 2
	headerLen            = 16
	elementLen           = 16
	bucketFlag           = 1
	maxDepth             = 32      // 2^32 pages even with two children each
	maxValue             = 1 << 30 // far above etcd's largest request
)

// region is a page with its overflow pages, or the page in an inline bucket's value.
type region struct {
	r     io.ReaderAt
	off   int64 // in r
	len   int64
	first []byte // its beginning, read already
	leaf  bool
	count int64
}

// at reads n bytes from off on.
func (g *region) at(off, n int64) ([]byte, error) {
	if off < 0 || n < 0 || off > g.len || n > g.len-off || n > maxValue {
		return nil, fmt.Errorf("%d bytes at %d of a page of %d", n, off, g.len)
	}
	if off+n <= int64(len(g.first)) {
		return g.first[off : off+n : off+n], nil
	}
	b := make([]byte, n)
	if _, err := g.r.ReadAt(b, g.off+off); err != nil {
		return nil, err
	}
	return b, nil
}

func (t *tree) page(id uint64) (*region, error) { return t.pageInto(make([]byte, t.pageSize), id) }

// pageInto reads a page into first, which has the size of one.
func (t *tree) pageInto(first []byte, id uint64) (*region, error) {
	if id < 2 || id >= t.pages {
		return nil, fmt.Errorf("page %d of %d", id, t.pages)
	}
	if t.visitsLeft == 0 {
		return nil, errors.New("more pages referenced than exist: the references form a cycle")
	}
	t.visitsLeft--
	g := &region{r: t.r, off: int64(id) * t.pageSize, len: t.pageSize, first: first}
	if _, err := t.r.ReadAt(first, g.off); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	if own := binary.NativeEndian.Uint64(first); own != id {
		return nil, fmt.Errorf("page %d contains the ID %d", id, own)
	}
	overflow := uint64(binary.NativeEndian.Uint32(first[12:]))
	if overflow >= t.pages-id {
		return nil, fmt.Errorf("page %d has %d overflow pages, of %d in all", id, overflow, t.pages)
	}
	g.len *= int64(overflow) + 1
	if err := g.head(); err != nil {
		return nil, fmt.Errorf("page %d: %w", id, err)
	}
	return g, nil
}

// head reads flags and count.
func (g *region) head() error {
	b, err := g.at(0, headerLen)
	if err != nil {
		return err
	}
	flags := binary.NativeEndian.Uint16(b[8:])
	g.leaf = flags == flagLeaf
	g.count = int64(binary.NativeEndian.Uint16(b[10:]))
	switch {
	case flags != flagLeaf && flags != flagBranch:
		return fmt.Errorf("flags %x", flags)
	case headerLen+g.count*elementLen > g.len:
		return fmt.Errorf("%d elements in %d bytes", g.count, g.len)
	case g.count == 0 && !g.leaf:
		return errors.New("a branch without a child")
	}
	return nil
}

// Element is one key of a bucket with its value, which is read when it is asked for.
type Element struct {
	Key       []byte // belongs to the visitor only during its call
	bucket    bool
	valueSize int64
	g         *region
	valueOff  int64
}

// Head is the value's beginning, up to n bytes of it.
func (e Element) Head(n int64) ([]byte, error) { return e.g.at(e.valueOff, min(n, e.valueSize)) }

// Value reads the whole value, which belongs to the caller, except in walkAfter.
func (e Element) Value() ([]byte, error) { return e.g.at(e.valueOff, e.valueSize) }

// leafElement checks that key and value lie in the page.
func (g *region) leafElement(i int64) (Element, error) {
	off := headerLen + i*elementLen
	b, err := g.at(off, elementLen)
	if err != nil {
		return Element{}, err
	}
	u := binary.NativeEndian.Uint32
	key := off + int64(u(b[4:]))
	keyLen := int64(u(b[8:]))
	valueLen := int64(u(b[12:]))
	e := Element{bucket: u(b)&bucketFlag != 0, g: g, valueOff: key + keyLen, valueSize: valueLen}
	if e.valueOff+valueLen > g.len {
		return e, fmt.Errorf("element %d ends at %d of %d", i, e.valueOff+valueLen, g.len)
	}
	e.Key, err = g.at(key, keyLen)
	return e, err
}

// walk visits the elements below page g, in reverse if back is set, until visit says stop.
func (t *tree) walk(g *region, back bool, depth int,
	visit func(Element) (stop bool, err error)) (stop bool, err error) {
	if depth > maxDepth {
		return false, fmt.Errorf("more than %d levels: the page references form a cycle", maxDepth)
	}
	for n := range g.count {
		i := n
		if back {
			i = g.count - 1 - n
		}
		if g.leaf {
			var e Element
			e, err = g.leafElement(i)
			if err == nil {
				stop, err = visit(e)
			}
		} else {
			var b []byte
			var child *region
			b, err = g.at(headerLen+i*elementLen+8, 8)
			if err == nil {
				child, err = t.page(binary.NativeEndian.Uint64(b))
			}
			if err == nil {
				stop, err = t.walk(child, back, depth+1, visit)
			}
		}
		if stop || err != nil {
			return stop, err
		}
	}
	return false, nil
}

// walkAfter is walk for the elements whose keys are greater than after. Their values too belong to
// the visitor only during its call: the pages of a branch share one buffer.
func (t *tree) walkAfter(g *region, after []byte, depth int,
	visit func(Element) (stop bool, err error)) (stop bool, err error) {
	if g.leaf || depth > maxDepth {
		return t.walk(g, false, depth, func(e Element) (bool, error) {
			if bytes.Compare(e.Key, after) <= 0 {
				return false, nil
			}
			return visit(e)
		})
	}
	buffer := make([]byte, t.pageSize)
	for i := range g.count {
		if i+1 < g.count {
			next, _, err := g.branchElement(i + 1)
			if err != nil {
				return false, err
			}
			if bytes.Compare(next, after) <= 0 {
				continue
			}
		}
		_, id, err := g.branchElement(i)
		if err != nil {
			return false, err
		}
		child, err := t.pageInto(buffer, id)
		if err != nil {
			return false, err
		}
		stop, err = t.walkAfter(child, after, depth+1, visit)
		if stop || err != nil {
			return stop, err
		}
	}
	return false, nil
}

// branchElement returns a child's first key and its page.
func (g *region) branchElement(i int64) (key []byte, page uint64, err error) {
	off := headerLen + i*elementLen
	b, err := g.at(off, elementLen)
	if err != nil {
		return nil, 0, err
	}
	u := binary.NativeEndian.Uint32
	key, err = g.at(off+int64(u(b)), int64(u(b[4:])))
	return key, binary.NativeEndian.Uint64(b[8:]), err
}

// bucket is the root of a bucket; an error if there is none.
func (t *tree) bucket(name string) (*region, error) {
	t.visitsLeft = 8 * t.pages
	root, err := t.page(t.root)
	if err != nil {
		return nil, err
	}
	var found *region
	_, err = t.walk(root, false, 1, func(e Element) (bool, error) {
		if !e.bucket || string(e.Key) != name {
			return false, nil
		}
		b, err := e.Head(headerLen)
		if err != nil || len(b) < headerLen {
			return false, fmt.Errorf("a header of %d bytes: %w", len(b), cmp.Or(err, io.ErrUnexpectedEOF))
		}
		if id := binary.NativeEndian.Uint64(b); id != 0 {
			found, err = t.page(id)
			return true, err
		}
		b, err = e.Value()
		if err != nil {
			return false, err
		}
		found = &region{first: b[headerLen:], len: int64(len(b)) - headerLen}
		if err := found.head(); err != nil {
			return false, err
		}
		if !found.leaf {
			return false, errors.New("an inline bucket that is not a leaf")
		}
		return true, nil
	})
	if err == nil && found == nil {
		err = errNoBucket
	}
	if err != nil {
		return nil, fmt.Errorf("bucket %s: %w", name, err)
	}
	return found, nil
}

// each visits the elements of a bucket.
func (t *tree) each(name string, back bool, visit func(Element) (stop bool, err error)) error {
	g, err := t.bucket(name)
	if err != nil {
		return err
	}
	if _, err := t.walk(g, back, 1, visit); err != nil {
		return fmt.Errorf("bucket %s: %w", name, err)
	}
	return nil
}

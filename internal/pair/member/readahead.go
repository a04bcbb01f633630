package member

import "io"

// readAheadBytes is where a larger read stops saving time.
const readAheadBytes = 64 << 10

// readAhead saves system calls where pages are read in the order of the file, as etcd's rows mostly
// are. It keeps what it has read, so it must not outlive the transaction that is being read.
type readAhead struct {
	file  io.ReaderAt
	ahead []byte // the file from start on; its capacity is the size of a read
	start int64
	next  int64 // where the last read ended
}

func (r *readAhead) ReadAt(b []byte, off int64) (int, error) {
	end := off + int64(len(b))
	if off == r.next && !r.has(off, end) && len(b) < cap(r.ahead) {
		r.ahead = r.ahead[:cap(r.ahead)]
		n, _ := r.file.ReadAt(r.ahead, off) // an error that concerns b recurs below
		r.ahead = r.ahead[:n]
		r.start = off
	}
	r.next = end
	if r.has(off, end) {
		return copy(b, r.ahead[off-r.start:]), nil
	}
	return r.file.ReadAt(b, off)
}

func (r *readAhead) has(off, end int64) bool {
	return off >= r.start && end <= r.start+int64(len(r.ahead))
}

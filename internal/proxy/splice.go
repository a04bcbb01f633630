package proxy

import (
	"io"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// maxPipes of pipeSize stay below the 64 MiB that Linux allows a user's pipes by default.
	maxPipes   = 32
	pipeSize   = 1 << 20
	bufferSize = 32 << 10
)

// carrier holds bytes between two sockets: a pipe for splice, or a buffer if there is no pipe.
type carrier struct {
	r, w       int
	buffer     *[bufferSize]byte
	begin, end int // what it holds
}

func (c *carrier) fill(fd int) (err error) {
	var n int
	if c.buffer != nil {
		n, err = unix.Read(fd, c.buffer[:])
	} else {
		n, err = splice(fd, c.w, pipeSize)
	}
	c.begin = 0
	c.end = max(n, 0)
	return err
}

func (c *carrier) drain(fd int) (err error) {
	for c.begin < c.end && (err == nil || err == unix.EINTR) {
		var n int
		if c.buffer != nil {
			n, err = unix.Write(fd, c.buffer[c.begin:c.end])
		} else {
			n, err = splice(c.r, fd, c.end-c.begin)
		}
		c.begin += max(n, 0)
	}
	return err
}

func splice(from, to, most int) (int, error) {
	n, err := unix.Splice(from, nil, to, nil, most, unix.SPLICE_F_NONBLOCK)
	return int(n), err
}

// carriers lends a carrier for as long as bytes are under way. io.Copy splices too, but it keeps
// two pipes for each connection. That triples the descriptors, and past a user's allowance Linux
// makes new pipes tiny.
type carriers struct {
	mu      sync.Mutex
	idle    []carrier
	pipes   int // open ones, idle or lent
	buffers sync.Pool
}

func (p *carriers) get() carrier {
	p.mu.Lock()
	defer p.mu.Unlock()
	if n := len(p.idle); n > 0 {
		c := p.idle[n-1]
		p.idle = p.idle[:n-1]
		return c
	}
	var fds [2]int
	if p.pipes < maxPipes && unix.Pipe2(fds[:], unix.O_CLOEXEC|unix.O_NONBLOCK) == nil {
		p.pipes++
		_, _ = unix.FcntlInt(uintptr(fds[0]), unix.F_SETPIPE_SZ, pipeSize) // a small one works too
		return carrier{r: fds[0], w: fds[1]}
	}
	buffer, ok := p.buffers.Get().(*[bufferSize]byte)
	if !ok {
		buffer = new([bufferSize]byte)
	}
	return carrier{buffer: buffer}
}

func (p *carriers) put(c carrier) {
	if c.buffer != nil {
		p.buffers.Put(c.buffer)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.begin == c.end {
		p.idle = append(p.idle, c)
	} else {
		p.discard(c) // its bytes must not reach another connection
	}
}

// release closes the idle pipes.
func (p *carriers) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, c := range p.idle {
		p.discard(c)
	}
	p.idle = nil
}

func (p *carriers) discard(c carrier) {
	p.pipes--
	_ = unix.Close(c.r) // a pipe has nothing to flush
	_ = unix.Close(c.w)
}

// copy moves bytes until one side ends. readErr is io.EOF if src has ended its stream.
func (p *carriers) copy(dst, src syscall.RawConn, count func(int)) (readErr, writeErr error) {
	var c carrier
	var errno error
	read := func(fd uintptr) bool {
		c = p.get()
		for errno = unix.EINTR; errno == unix.EINTR; {
			errno = c.fill(int(fd))
		}
		if c.end == 0 {
			p.put(c)
		}
		return errno != unix.EAGAIN
	}
	write := func(fd uintptr) bool {
		errno = c.drain(int(fd))
		return errno != unix.EAGAIN
	}
	for {
		switch err := src.Read(read); {
		case err != nil:
			return err, nil
		case errno != nil:
			return errno, nil
		case c.end == 0:
			return io.EOF, nil
		}
		err := dst.Write(write)
		count(c.begin)
		p.put(c)
		if err != nil {
			return nil, err
		} else if errno != nil {
			return nil, errno
		}
	}
}

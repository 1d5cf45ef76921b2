package permuted

import (
	"errors"
	"fmt"
	"io"
	"sort"
	"sync"
	"syscall"

	"amqpd/disk"
)

// ErrPlain means that a file has no intact head, so it is not a permuted one.
var ErrPlain = errors.New("not a permuted file")

// errTable is an I/O error, because the extents of such a page are as good as bad sectors.
var errTable = fmt.Errorf("both copies of a page of the extent table are damaged: %w", syscall.EIO)

// File is an open permuted file. Its size is fixed. It is safe for concurrent use.
type File struct {
	disk.File // the bytes as they are stored

	size   uint32
	firsts []uint32 // the first original offset of each page
}

// Open reads the head of f. Closing the result closes f.
func Open(f disk.File) (*File, error) {
	length, err := f.Size()
	if err != nil {
		return nil, err
	}
	p, err := readHead(f, 0, length)
	var last [4]byte
	if err == nil || readFull(f, last[:], max(length-4, 0)) != nil {
		return p, err
	}
	if p, again := readHead(f, max(length-4-int64(le.Uint32(last[:])), 0), length); again == nil {
		return p, nil
	}
	return nil, err
}

func readHead(f disk.File, at, length int64) (*File, error) {
	b := make([]byte, fixedHead)
	if at+int64(len(b)) > length {
		return nil, ErrPlain
	}
	if err := readFull(f, b, at); err != nil {
		return nil, err
	}
	pages := int(le.Uint32(b[fixedHead-4:]))
	if string(b[:len(magic)]) != magic || pages == 0 || at+int64(headSize(pages)) > length {
		return nil, ErrPlain
	}
	b = make([]byte, headSize(pages))
	if err := readFull(f, b, at); err != nil {
		return nil, err
	}
	if !intact(b) {
		return nil, ErrPlain
	}
	p := &File{File: f, size: le.Uint32(b[len(magic):]), firsts: make([]uint32, pages)}
	for i := range p.firsts {
		p.firsts[i] = le.Uint32(b[fixedHead+4*i:])
	}
	return p, nil
}

// readFull fills p. What a truncated file lacks reads as zeros, which the checksums then reject.
func readFull(f io.ReaderAt, p []byte, at int64) error {
	n, err := f.ReadAt(p, at)
	if errors.Is(err, io.EOF) {
		clear(p[n:])
		return nil
	}
	return err
}

// Size returns the size of the original.
func (f *File) Size() (int64, error) { return int64(f.size), nil }

// Truncate fails unless size is the file's size.
func (f *File) Truncate(size int64) error {
	if size != int64(f.size) {
		return fmt.Errorf("resizing a permuted file: %w", errors.ErrUnsupported)
	}
	return nil
}

// Allocate is like Truncate.
func (f *File) Allocate(size int64) error { return f.Truncate(size) }

// ReadAt reads bytes of the original, with one read for each extent. An unreadable extent reads as zeros if
// another is readable, as with disk.ReadAround.
func (f *File) ReadAt(p []byte, off int64) (int, error) {
	var failed error
	readable := false
	n, err := f.each(p, off, func(part []byte, at int64) error {
		err := readFull(f.File, part, at)
		if !errors.Is(err, syscall.EIO) {
			readable = true
			return err
		}
		clear(part)
		_, failed = disk.ReadAround(f.File, part, at)
		readable = readable || failed == nil
		return nil
	})
	if failed != nil && !readable {
		return 0, failed
	}
	return n, err
}

// WriteAt overwrites bytes of the original.
func (f *File) WriteAt(p []byte, off int64) (int, error) {
	return f.each(p, off, func(part []byte, at int64) error { return disk.WriteOver(f.File, part, at) })
}

// each splits p, which belongs at off of the original, by extents, and calls do with the stored offset of each part.
func (f *File) each(p []byte, off int64, do func(part []byte, at int64) error) (n int, err error) {
	c := f.Cursor(f.File)
	defer c.Close()
	for n < len(p) {
		if off+int64(n) >= int64(f.size) {
			return n, io.EOF
		}
		at, size, err := c.Locate(uint32(off)+uint32(n), nil)
		if err != nil {
			return n, err
		}
		size = min(size, len(p)-n)
		if err := do(p[n:n+size], at); err != nil {
			return n, err
		}
		n += size
	}
	return n, nil
}

// pageAt returns the stored offset of page n of the first table.
func (f *File) pageAt(n int) int64 { return int64(headSize(len(f.firsts)) + n*pageSize) }

// pageOf returns the number of the page that covers an original offset.
func (f *File) pageOf(off uint32) int {
	return max(sort.Search(len(f.firsts), func(i int) bool { return f.firsts[i] > off })-1, 0)
}

const (
	// cursorPages is the most pages that a Cursor reads at once.
	cursorPages = 64
	// cursorGap is the most pages that it reads in vain to save a read.
	cursorGap = 8
)

var buffers = sync.Pool{New: func() any { return new([cursorPages * pageSize]byte) }}

// Cursor looks up offsets in the table. It is fastest if they ascend.
type Cursor struct {
	f        *File
	from     io.ReaderAt
	buf      *[cursorPages * pageSize]byte
	first, n int    // the pages in buf
	page     []byte // the one that was verified last, or nil
}

// Cursor returns a cursor that reads the stored bytes through from. Call Close at the end.
func (f *File) Cursor(from io.ReaderAt) Cursor {
	return Cursor{f: f, from: from, buf: buffers.Get().(*[cursorPages * pageSize]byte)}
}

// Close releases the cursor's memory.
func (c *Cursor) Close() { buffers.Put(c.buf) }

// Locate returns where the byte at off of the original is stored, and how many bytes are contiguous from there.
// following lists the offsets of the next calls, so that one read can serve many.
func (c *Cursor) Locate(off uint32, following []uint32) (at int64, size int, err error) {
	if !c.covers(off) {
		if err := c.turnTo(c.f.pageOf(off), following); err != nil {
			return 0, 0, err
		}
		if !c.covers(off) {
			return 0, 0, io.EOF
		}
	}
	i := sort.Search(c.count(), func(i int) bool { return c.start(i+1) > off })
	place := le.Uint32(c.page[8*i+4:]) + off - c.start(i)
	return c.f.pageAt(len(c.f.firsts)) + int64(place), int(c.start(i+1) - off), nil
}

func (c *Cursor) count() int         { return int(min(le.Uint32(c.page[pageSize-8:]), pageExtents)) }
func (c *Cursor) start(i int) uint32 { return le.Uint32(c.page[8*i:]) }

func (c *Cursor) covers(off uint32) bool {
	return c.page != nil && c.start(0) <= off && off < c.start(c.count())
}

// turnTo makes page n the current one.
func (c *Cursor) turnTo(n int, following []uint32) error {
	c.page = nil
	if n < c.first || n >= c.first+c.n {
		c.first, c.n = n, 1
		for _, off := range following {
			more := c.f.pageOf(off) - n + 1
			if more > min(c.n+cursorGap, cursorPages) {
				break
			}
			c.n = max(c.n, more)
		}
		if b := c.buf[:c.n*pageSize]; readFull(c.from, b, c.f.pageAt(n)) != nil {
			clear(b)
		}
	}
	page := c.buf[(n-c.first)*pageSize:][:pageSize]
	if !intact(page) {
		if err := readFull(c.from, page, c.f.pageAt(len(c.f.firsts)+n)+int64(c.f.size)); err != nil {
			return err
		}
		if !intact(page) {
			return errTable
		}
	}
	c.page = page
	return nil
}

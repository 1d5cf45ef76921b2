package permuted

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"sort"
	"sync"

	"amqpd/internal/plumbing/disk"
)

// ErrPlain means that a file has no intact head, so it is not a permuted one.
var ErrPlain = errors.New("not a permuted file")

// errTable means that the extents of a page cannot be found.
var errTable = errors.New("both copies of a page of the extent table are damaged")

// File is an open permuted file. Its size is fixed. It is safe for concurrent use.
type File struct {
	disk.File // the bytes as they are stored

	stored io.ReaderAt // reads them, with zeros for bad blocks
	loaded []byte      // all of them, after Load

	size   uint32
	firsts []uint32 // the first original offset of each page
}

// Open reads the head of f. Closing the result closes f. The error is ErrPlain only if both places of a head were read.
func Open(f disk.File) (*File, error) {
	length, err := f.Size()
	if err != nil {
		return nil, disk.Unreadable(err)
	}
	stored := disk.Around(f)
	p, err := readHead(stored, 0, length)
	if errors.Is(err, ErrPlain) {
		p, err = readLastHead(stored, length)
	}
	if err != nil {
		return nil, err
	}
	p.File = f
	return p, nil
}

func readLastHead(f io.ReaderAt, length int64) (*File, error) {
	var last [4]byte
	if err := readFull(f, last[:], max(length-4, 0)); err != nil {
		return nil, err
	}
	return readHead(f, max(length-4-int64(le.Uint32(last[:])), 0), length)
}

func readHead(f io.ReaderAt, at, length int64) (*File, error) {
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
	p := &File{stored: f, size: le.Uint32(b[len(magic):]), firsts: make([]uint32, pages)}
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

// Via returns a view of f that reads the stored bytes through another reader.
func (f *File) Via(stored io.ReaderAt) *File {
	view := *f
	view.stored = stored
	return &view
}

// Load reads the whole file into memory, in stored order. It is for a sole user that is about to read all of it.
func (f *File) Load() error {
	length, err := f.File.Size()
	if err != nil {
		return disk.Unreadable(err)
	}
	all := make([]byte, length)
	for at := int64(0); at < length; at += WriteSize {
		if err := readFull(f.stored, all[at:min(at+WriteSize, length)], at); err != nil {
			return err
		}
	}
	f.stored, f.loaded = bytes.NewReader(all), all
	return nil
}

// Loaded returns the stored bytes after Load.
func (f *File) Loaded() []byte { return f.loaded }

// Redundant reports, after Load, whether both copies of the head and of the table are the same.
func (f *File) Redundant() bool {
	head, extents := f.pageAt(0), f.pageAt(len(f.firsts))
	second := extents + int64(f.size)
	if int64(len(f.loaded)) < second {
		return false
	}
	return bytes.Equal(f.loaded[second:], le.AppendUint32(slices.Concat(f.loaded[head:extents], f.loaded[:head]), uint32(head)))
}

// ReadAt reads bytes of the original, with one read for each extent. What damage has made unreachable reads as zeros,
// as with disk.ReadAround.
func (f *File) ReadAt(p []byte, off int64) (n int, err error) {
	c := f.Cursor(f.stored)
	defer c.Close()
	for n < len(p) {
		if off+int64(n) >= int64(f.size) {
			return n, io.EOF
		}
		from := uint32(off) + uint32(n)
		at, size, err := c.Locate(from, nil)
		switch {
		case errors.Is(err, errTable):
			size, err = min(int(f.pageEnd(from)-from), len(p)-n), nil
			clear(p[n : n+size])
		case err == nil:
			size = min(size, len(p)-n)
			err = readFull(f.stored, p[n:n+size], at)
		}
		if err != nil {
			return n, err
		}
		n += size
	}
	return n, nil
}

// WriteAt fails, because a permuted file is only ever replaced.
func (f *File) WriteAt([]byte, int64) (int, error) {
	return 0, fmt.Errorf("writing to a permuted file: %w", errors.ErrUnsupported)
}

// pageEnd returns the end of the original bytes that share a page with the one at off.
func (f *File) pageEnd(off uint32) uint32 {
	if next := f.pageOf(off) + 1; next < len(f.firsts) && f.firsts[next] > off {
		return min(f.firsts[next], f.size)
	}
	return f.size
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
		if err := readFull(c.from, c.buf[:c.n*pageSize], c.f.pageAt(n)); err != nil {
			c.n = 0
			return err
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

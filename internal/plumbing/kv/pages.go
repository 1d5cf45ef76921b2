package kv

import (
	"bytes"
	"encoding/binary"
	"os"

	"go.etcd.io/bbolt"
)

// These are the parts of bbolt's layout that checkPages needs, in native byte order:
//
//	page      id u64, kind u16, count u16, overflow u32, then count elements
//	branch    position u32, key length u32, child u64
//	leaf      flags u32, position u32, key length u32, value length u32
//	freelist  page u64; with a count of 0xFFFF the first element is the count
//	bucket    (a value) root u64, sequence u64; with root 0 a leaf page follows
//
// Positions are relative to their element.
const (
	pageHeader   = 16
	elementSize  = 16
	bucketHeader = 16

	branchPage   = 0x01
	leafPage     = 0x02
	freelistPage = 0x10
	bucketFlag   = 0x01

	metaFreelistAt = pageHeader + 32
	metaTxAt       = pageHeader + 48

	maxDepth = 64 // deeper than any real tree
)

var native = binary.NativeEndian

// pageChecker reads pages with pread, not through the mapping.
type pageChecker struct {
	file *os.File
	size uint64 // page size in bytes
	used []bool // by page ID
}

// checkPages verifies that bbolt can safely traverse the file of tx: each page is reachable only once,
// and each element lies within its page. If forWriting is set, it also checks the freelist.
func checkPages(file *os.File, tx *bbolt.Tx, forWriting bool) (err error) {
	defer func() { // Go's bounds checks validate every position and length
		if r := recover(); r != nil {
			err = damaged("an element lies outside its page: %v", r)
		}
	}()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	size := int64(tx.DB().Info().PageSize)
	if info.Size() < tx.Size() {
		return damaged("it has %d bytes of %d", info.Size(), tx.Size())
	}
	c := pageChecker{file, uint64(size), make([]bool, tx.Size()/size)}
	if _, err := c.tree(uint64(tx.Cursor().Bucket().Root()), 0); err != nil || !forWriting {
		return err
	}
	meta := make([]byte, metaTxAt+8)
	if _, err := file.ReadAt(meta, int64(tx.ID()%2)*size); err != nil || native.Uint64(meta[metaTxAt:]) != uint64(tx.ID()) {
		return damaged("the meta page of transaction %d is not in its place", tx.ID())
	}
	return c.freelist(native.Uint64(meta[metaFreelistAt:]))
}

// claim marks a page as used. Pages 0 and 1 are the meta pages.
func (c *pageChecker) claim(id uint64) error {
	if id < 2 || id >= uint64(len(c.used)) || c.used[id] {
		return damaged("page %d is out of range or used twice", id)
	}
	c.used[id] = true
	return nil
}

// read claims and returns a page, including its overflow pages.
func (c *pageChecker) read(id uint64) ([]byte, error) {
	var page []byte
	for n, overflow := uint64(0), uint64(0); n <= overflow; n++ {
		if err := c.claim(id + n); err != nil {
			return nil, err
		}
		page = append(page, make([]byte, c.size)...)
		if _, err := c.file.ReadAt(page[n*c.size:], int64((id+n)*c.size)); err != nil {
			return nil, damaged("page %d: %v", id+n, err)
		}
		if native.Uint64(page) != id {
			return nil, damaged("page %d has the ID %d", id, native.Uint64(page))
		}
		overflow = uint64(native.Uint32(page[12:]))
	}
	return page, nil
}

// tree checks a page and its descendants, and returns its first key.
func (c *pageChecker) tree(id uint64, depth int) (first []byte, err error) {
	page, err := c.read(id)
	if err != nil {
		return nil, err
	}
	if kindOf(page) != branchPage {
		return c.leaf(page, depth)
	}
	if countOf(page) == 0 || depth > maxDepth {
		return nil, damaged("the branch page %d is empty or too deep", id)
	}
	for i := countOf(page) - 1; i >= 0; i-- {
		e := page[pageHeader+i*elementSize : len(page) : len(page)]
		first = e[native.Uint32(e):][:native.Uint32(e[4:])]
		below, err := c.tree(native.Uint64(e[8:]), depth+1)
		if err != nil {
			return nil, err
		}
		// bbolt looks a child up by this key when rewriting it, and would otherwise keep a stale
		// pointer.
		if !bytes.Equal(first, below) {
			return nil, damaged("a key of the branch page %d is not the first of its child", id)
		}
	}
	return first, nil
}

// leaf checks a leaf page and the buckets in it, and returns its first key.
func (c *pageChecker) leaf(page []byte, depth int) (first []byte, err error) {
	if kindOf(page) != leafPage || depth > maxDepth {
		return nil, damaged("page %d is not a leaf or is too deep", native.Uint64(page))
	}
	for i := countOf(page) - 1; i >= 0 && err == nil; i-- {
		e := page[pageHeader+i*elementSize : len(page) : len(page)]
		pair := e[native.Uint32(e[4:]):]
		first = pair[:native.Uint32(e[8:])]
		value := pair[len(first):][:native.Uint32(e[12:])]
		switch {
		case native.Uint32(e)&bucketFlag == 0:
		case native.Uint64(value) == 0:
			_, err = c.leaf(value[bucketHeader:], depth+1)
		default:
			_, err = c.tree(native.Uint64(value), depth+1)
		}
	}
	return first, err
}

// freelist checks that no free page is in use or listed twice.
func (c *pageChecker) freelist(id uint64) error {
	page, err := c.read(id)
	if err != nil {
		return err
	}
	if kindOf(page) != freelistPage {
		return damaged("page %d is not a freelist", id)
	}
	count, ids := uint64(countOf(page)), page[pageHeader:]
	if count == 0xFFFF {
		count, ids = native.Uint64(ids), ids[8:]
	}
	for i := range count {
		if err := c.claim(native.Uint64(ids[8*i:])); err != nil {
			return err
		}
	}
	return nil
}

func kindOf(page []byte) uint16 { return native.Uint16(page[8:]) }
func countOf(page []byte) int   { return int(native.Uint16(page[10:])) }

package amqp10

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"amqpd/internal/message"
	"amqpd/internal/plumbing/budget"
)

// maxUnpacked is the size in bytes of the largest sub-batch that is unpacked.
const maxUnpacked = 64 << 20

// maxHeld is the size in bytes of the large sub-batches that all Decoders together keep unpacked before the next
// one is postponed. A small entry may unpack to maxUnpacked for each of thousands of consumers.
const maxHeld = 256 << 20

// large accounts for the unpacked sub-batches above maxScratch.
var large struct {
	sync.Mutex // held while one is unpacked, so that held is exceeded by at most one
	held       atomic.Int64
}

// The compressions of a sub-batch, in bits 4 to 6 of its first byte.
const (
	packedNone = iota
	packedGzip
	packedSnappy
	packedLZ4
	packedZstd
)

// Messages yields the messages of an entry: one, or exactly as many as a sub-batch announces, because
// each has an offset. If a sub-batch cannot be unpacked, its first message is the whole entry and the
// others are empty. They are valid until the next sub-batch is unpacked. See also Postponed.
func (d *Decoder) Messages(entry []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		if d.postponed = false; len(entry) < message.BatchHead || entry[0]&0x80 == 0 {
			yield(entry[min(len(entry), 4):])
			return
		}
		count := int(binary.BigEndian.Uint16(entry[1:]))
		list := d.unpack(entry[0]>>4&7, entry[message.BatchHead:])
		if d.postponed {
			return
		}
		defer d.release()
		intact := holds(list, count)
		for i := range count {
			var msg []byte
			if intact {
				size := 4 + int(binary.BigEndian.Uint32(list))
				msg, list = list[4:size], list[size:]
			} else if i == 0 {
				msg = entry
			}
			if !yield(msg) {
				return
			}
		}
	}
}

// Postponed reports whether the last call of Messages yielded nothing because too much is unpacked at the moment.
// The caller tries that entry again later.
func (d *Decoder) Postponed() bool { return d.postponed }

// unpackLarge runs unpack if there is memory for it, and counts its result until release.
func (d *Decoder) unpackLarge(unpack func() []byte) []byte {
	large.Lock()
	defer large.Unlock()
	if d.postponed = large.held.Load() >= int64(budget.Fit(maxHeld, 8)); d.postponed {
		return nil
	}
	list := unpack()
	d.held = int64(cap(list))
	large.held.Add(d.held)
	return list
}

func (d *Decoder) release() {
	if d.held > 0 {
		large.held.Add(-d.held)
		d.held = 0
	}
}

// holds reports whether list consists of count messages, each after its length.
func holds(list []byte, count int) bool {
	for ; len(list) >= 4; count-- {
		size := 4 + uint64(binary.BigEndian.Uint32(list))
		if size > uint64(len(list)) {
			return false
		}
		list = list[size:]
	}
	return count == 0 && len(list) == 0
}

// snappyMagic begins snappy's framing format, which the Go and Java clients write. A codec that a user
// of the JavaScript client plugs in may write a bare block instead.
const snappyMagic = "\xff\x06\x00\x00sNaPpY"

// unpack returns the messages of a sub-batch, or nil if they are damaged or too large. It ignores the
// size that the sub-batch announces, so memory grows only with what the data really holds.
func (d *Decoder) unpack(compression byte, packed []byte) []byte {
	switch {
	case compression == packedNone:
		return packed
	case compression == packedSnappy && !bytes.HasPrefix(packed, []byte(snappyMagic)):
		const maxRatio = 22 // a copy of 64 bytes takes three
		size, err := snappy.DecodedLen(packed)
		if err != nil || size > min(maxUnpacked, maxRatio*len(packed)) {
			return nil
		}
		decode := func() []byte { return d.keep(snappy.Decode(d.unpacked[:cap(d.unpacked)], packed)) }
		if size > maxScratch {
			return d.unpackLarge(decode)
		}
		return decode()
	}
	u := unpackers.Get().(*unpacker)
	defer unpackers.Put(u)
	u.source.Reset(packed)
	defer u.source.Reset(nil)
	r, err := u.open(compression)
	if err != nil {
		return nil
	}
	out := bytes.NewBuffer(d.unpacked[:0])
	if _, err = out.ReadFrom(io.LimitReader(r, maxScratch+1)); err != nil || out.Len() <= maxScratch {
		return d.keep(out.Bytes(), err)
	}
	return d.unpackLarge(func() []byte {
		_, err := out.ReadFrom(io.LimitReader(r, maxUnpacked-maxScratch))
		return d.keep(out.Bytes(), err)
	})
}

// keep returns the result of unpacking if it is valid, and keeps its buffer for reuse if that is small.
func (d *Decoder) keep(list []byte, err error) []byte {
	if err != nil || len(list) > maxUnpacked {
		return nil
	}
	if cap(list) <= maxScratch {
		d.unpacked = list
	}
	return list
}

// unpacker holds the decompressors, whose windows are too large to give each consumer its own.
type unpacker struct {
	source bytes.Reader
	gzip   gzip.Reader
	snappy *snappy.Reader
	lz4    *lz4.Reader
	zstd   *zstd.Decoder
}

var unpackers = sync.Pool{New: func() any { return new(unpacker) }}

// open returns a reader that decompresses u.source. None of them starts a goroutine.
func (u *unpacker) open(compression byte) (_ io.Reader, err error) {
	switch compression {
	case packedGzip:
		return &u.gzip, u.gzip.Reset(&u.source)
	case packedSnappy:
		if u.snappy == nil {
			u.snappy = snappy.NewReader(nil)
		}
		u.snappy.Reset(&u.source)
		return u.snappy, nil
	case packedLZ4:
		if u.lz4 == nil {
			u.lz4 = lz4.NewReader(nil)
		}
		u.lz4.Reset(&u.source)
		return u.lz4, nil
	case packedZstd:
		if u.zstd == nil {
			u.zstd, err = zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxUnpacked))
			if err != nil {
				return nil, err
			}
		}
		return u.zstd, u.zstd.Reset(&u.source)
	}
	return nil, errors.ErrUnsupported
}

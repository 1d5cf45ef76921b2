package store

import (
	"os"
	"time"
)

// A small commit should cost one device operation. Two things would add more, and zeros behind the end of the log,
// which recovery reads as its end, prevent both:
//
//   - Before it changes a part of a page that is not cached, the kernel reads the page. So writes are padded.
//   - The first write to a preallocated block changes the file's metadata, so its sync also commits the file system's
//     journal. So during a series of small commits, one of them writes the blocks for many.

const (
	// smallCommit is the size up to which writing a commit's blocks twice is cheaper than a journal commit.
	smallCommit = 72 << 10
	// A series has at least seriesLength small commits, at most seriesPause apart. An idle node has none.
	seriesLength = 16
	seriesPause  = time.Second
	// Zeros are written for zeroedCommits commits, and at least minZeroed bytes. More would save few journal commits, and all
	// confirms wait meanwhile: a cloud volume takes 8 ms to write 1 MiB, which would be the 99th percentile of their latency.
	zeroedCommits = 24
	minZeroed     = 128 << 10
	maxZeroed     = 1 << 20
)

var (
	zeros    [64 << 10]byte
	filePage = uint32(min(os.Getpagesize(), len(zeros)))
)

// pageEnd rounds an offset up to a page boundary, or to the end of g's file.
func (g *segment) pageEnd(off uint32) uint32 { return min((off+filePage-1)&^(filePage-1), g.size) }

// lastPage has the bytes of the page in which the written log ends. The next write repeats them, because the kernel
// would read an evicted page first, and report a failure of that read as a failed write, which stops the node.
type lastPage struct {
	end   Pos
	bytes []byte
}

// before returns the bytes that precede s in its page, as far as they are known.
func (l *lastPage) before(s span, segment uint32) []byte {
	if l.end != makePos(segment, s.from) {
		return l.bytes[:0]
	}
	return l.bytes
}

// advance notes that consecutive spans were written.
func (l *lastPage) advance(spans []span, segment uint32) {
	for _, s := range spans {
		kept, added := l.before(s, segment), s.bytes()
		if inPage := int(s.to % filePage); inPage <= len(added) {
			kept, added = kept[:0], added[len(added)-inPage:]
		}
		l.bytes, l.end = append(kept, added...), makePos(segment, s.to)
	}
}

// series counts the latest consecutive small commits that a caller waited for.
type series struct{ commits, bytes int }

// zeroAhead writes zeros behind the log if the next sync is part of a series, and has to commit the journal anyway.
// The caller holds mu.
func (c *committer) zeroAhead() error {
	bytes := int(c.unsyncedEnd) - int(c.synced.Load())
	if bytes <= 0 {
		return nil
	}
	if bytes > smallCommit || time.Since(c.lastSync) > seriesPause {
		c.series = series{}
		return nil
	}
	c.series.commits++
	c.series.bytes += bytes
	end := c.cur.pageEnd(uint32(c.unsyncedEnd - c.cur.base))
	if c.series.commits < seriesLength || end <= c.zeroed {
		return nil
	}
	mean := max(c.series.bytes/c.series.commits, bytes)
	c.zeroed = c.cur.pageEnd(end + uint32(min(max(zeroedCommits*mean, minZeroed), maxZeroed)))
	// One large write would be cached as one large page, which each later sync would have to scan.
	for off := end; off < c.zeroed; off += filePage {
		_, err := c.file.WriteAt(zeros[:min(filePage, c.zeroed-off)], int64(off))
		if isShortage(err) {
			return nil
		}
		if err != nil {
			return c.writeError(err)
		}
	}
	return nil
}

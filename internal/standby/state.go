package standby

import (
	"cmp"
	"encoding/json"
	"math"
	"os"
	"slices"

	"amqpd/internal/archive"
	"amqpd/internal/seqset"
)

// state is one point. It knows where each message is stored, which takes a few bits for each, and holds no message.
type state struct {
	Point
	runs        []string
	positions   map[string]json.RawMessage
	digest      string
	definitions piece
	copies      map[string]*copied // by key

	files      int   // the number of files that the point is read from
	filesBytes int64 // their size
}

// copied is one copy.
type copied struct {
	facts
	pieces []piece // oldest first
	tail   []piece
}

// piece is a block in a file, of which a point needs at least a part.
type piece struct {
	block
	path    string
	live    [archive.Ranks]seqset.Set // the records that belong to the point
	records int64                     // the number of all records
}

func newState() *state { return &state{copies: map[string]*copied{}} }

func newPiece(b block, path string) (p piece, err error) {
	p = piece{block: b, path: path}
	for rank, packed := range b.Seqs {
		p.live[rank], err = seqset.Unpack(packed, math.MaxInt32)
		if err != nil {
			return p, damaged(path, err.Error())
		}
	}
	p.Seqs = [archive.Ranks][]byte{}
	p.records = p.liveRecords()
	return p, nil
}

func (p *piece) liveRecords() (n int64) {
	for _, set := range p.live {
		n += set.Len()
	}
	return n
}

// read returns the data of the piece's block.
func (p *piece) read() ([]byte, error) {
	file, err := os.Open(p.path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return p.frame.read(file)
}

// apply turns the state into the next point, whose index is in the file at path.
func (s *state) apply(x *index, path string, size int64) error {
	s.Point, s.runs, s.positions, s.digest = x.Point, x.Runs, x.Positions, x.Digest
	s.files++
	s.filesBytes += size
	if x.Definitions != nil {
		s.definitions = piece{block: block{frame: *x.Definitions}, path: path}
	}
	for _, key := range x.Removed {
		delete(s.copies, key)
	}
	for i := range x.Changes {
		c := &x.Changes[i]
		if s.copies[c.Key] == nil || c.Reset {
			s.copies[c.Key] = new(copied)
		}
		if err := s.copies[c.Key].apply(c, path); err != nil {
			return err
		}
	}
	return nil
}

func (c *copied) apply(next *change, path string) error {
	c.facts = next.facts
	gone, err := seqset.Unpack(next.Gone, math.MaxInt32)
	if err != nil {
		return damaged(path, err.Error())
	}
	if len(gone) > 0 || c.Source.Stream {
		c.forget(gone)
	}
	if len(next.Tail) > 0 {
		c.tail = nil
	}
	for i, b := range slices.Concat(next.Blocks, next.Tail) {
		p, err := newPiece(b, path)
		if err != nil {
			return err
		}
		if i < len(next.Blocks) {
			c.pieces = append(c.pieces, p)
		} else {
			c.tail = append(c.tail, p)
		}
	}
	return nil
}

// forget removes the given entries of a queue, or the chunks that retention has removed from a stream.
func (c *copied) forget(gone seqset.Set) {
	needed := c.pieces[:0]
	for _, p := range c.pieces {
		isNeeded := p.Next > c.First
		for rank := range p.live {
			p.live[rank] = p.live[rank].Minus(gone)
			isNeeded = isNeeded || len(p.live[rank]) > 0
		}
		if isNeeded {
			needed = append(needed, p)
		}
	}
	clear(c.pieces[len(needed):])
	c.pieces = needed
}

// held returns the numbers of all entries.
func (c *copied) held() (all seqset.Set) {
	var words []seqset.Word
	for i := range c.pieces {
		words = append(words, slices.Concat(c.pieces[i].live[:]...)...)
	}
	slices.SortFunc(words, func(a, b seqset.Word) int { return cmp.Compare(a.Index, b.Index) })
	for _, w := range words {
		all.AddWord(w.Index, w.Bits)
	}
	return all
}

// count returns the number of entries of a rank.
func (c *copied) count(rank archive.Rank) (n int64) {
	for i := range c.pieces {
		n += c.pieces[i].live[rank].Len()
	}
	return n
}

// neededBytes estimates the size of a full file for the point.
func (s *state) neededBytes() int64 {
	const perCopy = 50 // in the index
	sum := s.definitions.Size
	for _, c := range s.copies {
		sum += perCopy
		for _, p := range slices.Concat(c.pieces, c.tail) {
			if p.records == 0 {
				sum += p.Size
			} else {
				sum += p.Size * p.liveRecords() / p.records
			}
		}
	}
	return sum
}

package mirror

import (
	"encoding/binary"
	"iter"
	"math/bits"
	"slices"
	"sort"

	"amqpd/internal/plumbing/varint"
	"amqpd/store"
)

// Numbers is a run-length encoded set of sequence numbers. A queue without gaps takes a single run,
// whatever its length.
type Numbers struct{ runs []run }

// run covers count words of 64 numbers each, starting at word, and set is the bitmap of each. Only
// full words are merged, so count is 1 unless set is all ones.
type run struct{ word, count, set uint64 }

func (r *run) end() uint64 { return r.word + r.count }

const (
	wordBits = 6
	wordMask = 1<<wordBits - 1
	full     = ^uint64(0)
)

// Empty reports whether the set is empty.
func (s *Numbers) Empty() bool { return len(s.runs) == 0 }

// seek returns the index of the first run that ends after word.
func (s *Numbers) seek(word uint64) int {
	n := len(s.runs)
	if n == 0 || s.runs[n-1].end() <= word { // fast path: numbers usually arrive in order
		return n
	}
	return sort.Search(n, func(i int) bool { return s.runs[i].end() > word })
}

// Word returns the bitmap of the 64 numbers starting at word*64.
func (s *Numbers) Word(word uint64) uint64 {
	if i := s.seek(word); i < len(s.runs) && s.runs[i].word <= word {
		return s.runs[i].set
	}
	return 0
}

// AddWord adds the numbers in set, a bitmap of the 64 numbers starting at word*64.
func (s *Numbers) AddWord(word, set uint64) {
	if set == 0 {
		return
	}
	i := s.seek(word)
	if i < len(s.runs) && s.runs[i].word <= word {
		r := &s.runs[i]
		if r.set |= set; r.set == full {
			s.join(i)
		}
		return
	}
	s.runs = slices.Insert(s.runs, i, run{word, 1, set})
	if set == full {
		s.join(i)
	}
}

// AddAll adds the numbers of another set.
func (s *Numbers) AddAll(more *Numbers) {
	for word, set := range more.Words() {
		s.AddWord(word, set)
	}
}

// join merges the full run i with its full neighbours.
func (s *Numbers) join(i int) {
	first, last := i, i
	if i > 0 && s.runs[i-1].set == full && s.runs[i-1].end() == s.runs[i].word {
		first--
	}
	if i+1 < len(s.runs) && s.runs[i+1].set == full && s.runs[i+1].word == s.runs[i].end() {
		last++
	}
	if first < last {
		s.runs[first].count = s.runs[last].end() - s.runs[first].word
		s.runs = slices.Delete(s.runs, first+1, last+1)
	}
}

// Add adds the numbers of a range.
func (s *Numbers) Add(r store.Range) {
	first, last := r.From>>wordBits, r.To>>wordBits
	head, tail := full<<(r.From&wordMask), full>>(wordMask-r.To&wordMask)
	if first == last {
		s.AddWord(first, head&tail)
		return
	}
	s.AddWord(first, head)
	s.addFull(first+1, last)
	s.AddWord(last, tail)
}

// addFull adds all numbers in the words from first up to, but excluding, end.
func (s *Numbers) addFull(first, end uint64) {
	if first >= end {
		return
	}
	i, j := s.seek(first), s.seek(end)
	if i < len(s.runs) && s.runs[i].word < first { // a full run overlaps the start
		first = s.runs[i].word
	}
	if j < len(s.runs) && s.runs[j].word < end { // a full run overlaps the end
		end = s.runs[j].end()
		j++
	}
	s.runs = slices.Replace(s.runs, i, j, run{first, end - first, full})
	s.join(i)
}

// Words yields each non-empty word and its bitmap, in order.
func (s *Numbers) Words() iter.Seq2[uint64, uint64] {
	return func(yield func(word, set uint64) bool) {
		for _, r := range s.runs {
			for word := r.word; word < r.end(); word++ {
				if !yield(word, r.set) {
					return
				}
			}
		}
	}
}

// Ranges yields the numbers as ranges, in order.
func (s *Numbers) Ranges() iter.Seq[store.Range] {
	return func(yield func(store.Range) bool) {
		var open store.Range // the range being built; To is exclusive
		for _, r := range s.runs {
			for set := r.set; set != 0; {
				from := uint64(bits.TrailingZeros64(set))
				length := uint64(bits.TrailingZeros64(^(set >> from)))
				next := store.Range{From: r.word<<wordBits + from, To: r.word<<wordBits + from + length}
				if r.set == full {
					next.To = r.end() << wordBits
				}
				if open.To == next.From {
					open.To = next.To
				} else {
					if open.To > 0 && !yield(store.Range{From: open.From, To: open.To - 1}) {
						return
					}
					open = next
				}
				if from+length >= 64 {
					break
				}
				set &= full << (from + length)
			}
		}
		if open.To > 0 {
			yield(store.Range{From: open.From, To: open.To - 1})
		}
	}
}

// append encodes the set: count varint, count × { word - previous end varint, count varint }. A run
// with count 0 is followed by the bitmap of one word.

func (s *Numbers) append(p []byte) []byte {
	p = binary.AppendUvarint(p, uint64(len(s.runs)))
	end := uint64(0)
	for _, r := range s.runs {
		p = binary.AppendUvarint(p, r.word-end)
		end = r.end()
		if r.set == full {
			p = binary.AppendUvarint(p, r.count)
			continue
		}
		p = append(p, 0)
		p = binary.LittleEndian.AppendUint64(p, r.set)
	}
	return p
}

// numbers decodes the output of Numbers.append.
func (d *decoder) numbers() (s Numbers) {
	n := d.Count(2)
	if n > 0 {
		s.runs = make([]run, 0, n)
	}
	end := uint64(0)
	for ; n > 0 && !d.Failed(); n-- {
		r := run{word: end + d.Uvarint(), count: d.Uvarint(), set: full}
		if r.count == 0 {
			r.count, r.set = 1, d.Uint64()
		}
		if r.word < end || r.end() < r.word || r.end() > maxNumber>>wordBits || r.set == 0 {
			d.Fail()
		}
		end = r.end()
		s.runs = append(s.runs, r)
	}
	return s
}

// MarshalBinary encodes the set for a request to another node.
func (s *Numbers) MarshalBinary() ([]byte, error) { return s.append(nil), nil }

// UnmarshalBinary decodes the output of MarshalBinary.
func (s *Numbers) UnmarshalBinary(p []byte) error {
	d := decoder{varint.NewReader(p)}
	if *s = d.numbers(); d.Failed() {
		return ErrDecode
	}
	return nil
}

// maxNumber is greater than every sequence number, matching the store's limit.
const maxNumber = 1 << 62

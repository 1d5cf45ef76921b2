package stream

import "slices"

// A chunk's bloom filter grows with its filter values, within the range that its size field allows.
// At two bytes for each value, one chunk in 200 matches a value that it does not have.
const (
	bloomMin      = 16
	bloomMax      = 255
	bloomPerValue = 2
	bloomProbes   = 3
)

// Filter selects messages by their filter value. A nil Filter selects all.
type Filter struct {
	values     map[string]struct{}
	hashes     []uint64
	unfiltered bool
}

// NewFilter returns a filter for the messages that have one of the values and, if matchUnfiltered is
// set, for those without a value. As in RabbitMQ, that includes an empty one.
func NewFilter(values []string, matchUnfiltered bool) *Filter {
	if matchUnfiltered {
		values = append(slices.Clip(values), "")
	}
	f := &Filter{values: make(map[string]struct{}, len(values)), unfiltered: matchUnfiltered}
	for _, v := range values {
		f.values[v] = struct{}{}
		f.hashes = append(f.hashes, hashValue([]byte(v)))
	}
	return f
}

// Matches reports whether f selects e.
func (f *Filter) Matches(e *Entry) bool {
	if f == nil {
		return true
	}
	if !e.Filtered {
		return f.unfiltered
	}
	_, found := f.values[string(e.Filter)]
	return found
}

// Matches reports whether the chunk may have a message that f selects. It needs only the front.
func (r Record) Matches(f *Filter) bool {
	if f == nil || r[atFlags]&flagAnyFilter != 0 || f.unfiltered && r[atFlags]&flagUnfiltered != 0 {
		return true
	}
	bloom := r.bloom()
	if len(bloom) == 0 {
		return false
	}
values:
	for _, hash := range f.hashes {
		for probe := range bloomProbes {
			if at, bit := bloomBit(hash, probe, len(bloom)); bloom[at]&bit == 0 {
				continue values
			}
		}
		return true
	}
	return false
}

// appendBloom builds the bloom filter of the hashes in b, which must be empty.
func appendBloom(b []byte, hashes []uint64) []byte {
	if len(hashes) == 0 {
		return b
	}
	b = append(b, make([]byte, min(max(bloomMin, bloomPerValue*len(hashes)), bloomMax))...)
	for _, hash := range hashes {
		for probe := range bloomProbes {
			at, bit := bloomBit(hash, probe, len(b))
			b[at] |= bit
		}
	}
	return b
}

// bloomBit locates one of a hash's bits in a filter of size bytes. Each probe uses 21 bits of the hash.
func bloomBit(hash uint64, probe, size int) (at int, bit byte) {
	n := int(hash>>(21*probe)&(1<<21-1)) * size * 8 >> 21
	return n / 8, 1 << (n % 8)
}

// hashValue is FNV-1a with the finalizer of MurmurHash3. It is part of the file format.
func hashValue(v []byte) uint64 {
	h := uint64(14695981039346656037)
	for _, c := range v {
		h = (h ^ uint64(c)) * 1099511628211
	}
	h = (h ^ h>>33) * 0xff51afd7ed558ccd
	h = (h ^ h>>33) * 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

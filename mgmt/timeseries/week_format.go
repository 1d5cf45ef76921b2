package timeseries

import (
	"encoding/binary"
	"hash/crc32"
	"strings"
)

// The week's file has a header under headerKey, and one chunk for each shard and step in which something changed. A
// chart reads only the shard of its object. Objects share chunks because the database spends more bytes on a key than
// one summary has.
//
//	key      shard, then the step's number, big-endian
//	chunk    for each object that changed: its name and its summaries, each preceded by its length
//	summary  metric, before, after-before, peak*peakSlots+slot, all as varints
//	minutes  for each summary and each slot but that of its peak: 1 + the distance of the slot's peak from that peak,
//	         or 0 if the slot has no samples, as uvarints
//
// The minutes follow their object as an object without a name. Release 0.9.0 wrote none, and skips them.
// An object without summaries was deleted. What precedes it in the file does not belong to a new object of that name.
const (
	weekShards = 4
	// weekLayout must change with this format. A file with another layout is discarded.
	weekLayout = 1
	// peakSlots is the number of parts of a step. The file has the peak of each.
	peakSlots = 5
	peakSlot  = weekStep / peakSlots
)

// weekHeader says which node wrote the file, and which time the file covers.
type weekHeader struct {
	Layout       uint32
	Node         string
	Since, Until int64 // Unix times, multiples of weekStep
	Gaps         gaps  // steps between those times that were not recorded
}

// summary is what one metric did during one step.
type summary struct {
	metric Metric
	end    int64 // Unix time
	// before and after are a gauge's values at both ends of the step. Counters restart with their process, so for a counter
	// before is 0 and after is the increase.
	before, after int64
	peaks         minutes
}

// weekName shortens an object's key in the archive, because the week's file repeats it in every step.
func weekName(key string) string {
	if id, isQueue := strings.CutPrefix(key, queuePrefix); isQueue {
		return queuePrefix + strings.TrimLeft(id, "\x00")
	}
	return key
}

func shardOf(name string) byte { return byte(crc32.ChecksumIEEE([]byte(name)) % weekShards) }

// chunkKey returns the key of the step that ends at Unix time end.
func chunkKey(shard byte, end int64) []byte {
	return binary.BigEndian.AppendUint32([]byte{shard}, uint32(max(end, 0)/weekStep))
}

// parseChunkKey returns the end of a chunk's step, and false if the key is not that of a chunk in the shard.
func parseChunkKey(shard byte, key []byte) (end int64, ok bool) {
	if len(key) != 5 || key[0] != shard {
		return 0, false
	}
	return int64(binary.BigEndian.Uint32(key[1:])) * weekStep, true
}

func appendObject(chunk []byte, name string, summaries []byte) []byte {
	chunk = append(binary.AppendUvarint(chunk, uint64(len(name))), name...)
	return append(binary.AppendUvarint(chunk, uint64(len(summaries))), summaries...)
}

// cutField splits a field that is preceded by its length from the rest. A malformed field ends the chunk.
func cutField(b []byte) (field, rest []byte) {
	size, n := binary.Uvarint(b)
	if n <= 0 || size > uint64(len(b)-n) {
		return nil, nil
	}
	return b[n : n+int(size)], b[n+int(size):]
}

// appendSummaries appends an object with its summaries and their minutes.
func appendSummaries(chunk []byte, name string, list []summary) []byte {
	var buffers [2][256]byte
	summaries, others := buffers[0][:0], buffers[1][:0]
	for i := range list {
		s := &list[i]
		top := s.topSlot()
		highest := max(s.peaks[top], 0)
		summaries = appendVarints(summaries, int64(s.metric), s.before, s.after-s.before, highest*peakSlots+int64(top))
		for slot, value := range s.peaks {
			switch {
			case slot == top:
			case value == noPeak:
				others = append(others, 0)
			default:
				others = binary.AppendUvarint(others, uint64(1+max(highest-value, value-highest)))
			}
		}
	}
	return appendObject(appendObject(chunk, name, summaries), "", others)
}

// topSlot returns the first slot that has the peak of the whole step.
func (s *summary) topSlot() (top int) {
	for slot, value := range s.peaks {
		if value != noPeak && (s.peaks[top] == noPeak || s.metric.exceeds(value, s.peaks[top])) {
			top = slot
		}
	}
	return top
}

// cutObject splits the first object, with its minutes, from the rest of a chunk.
func cutObject(chunk []byte) (name, summaries, others, rest []byte) {
	name, rest = cutField(chunk)
	summaries, rest = cutField(rest)
	if len(rest) > 0 && rest[0] == 0 {
		others, rest = cutField(rest[1:])
	}
	return name, summaries, others, rest
}

// decodeSummaries calls f with the summaries of the step that ends at Unix time end. others has their minutes, or is empty.
func decodeSummaries(b, others []byte, end int64, f func(summary)) {
	for len(b) > 0 {
		var numbers [4]int64
		for i := range numbers {
			v, n := binary.Varint(b)
			if n <= 0 {
				return
			}
			numbers[i], b = v, b[n:]
		}
		s := summary{Metric(numbers[0]), end, numbers[1], numbers[1] + numbers[2], noMinutes}
		highest, top := numbers[3]/peakSlots, int(numbers[3]%peakSlots)
		for slot := range s.peaks {
			if slot == top {
				s.peaks[slot] = highest
				continue
			}
			code, n := binary.Uvarint(others)
			others = others[max(n, 0):]
			switch distance := int64(code) - 1; {
			case code == 0:
			case s.metric == DiskFree:
				s.peaks[slot] = highest + distance
			default:
				s.peaks[slot] = highest - distance
			}
		}
		f(s)
	}
}

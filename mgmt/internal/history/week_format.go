package history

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
//
// An object without summaries was deleted. What precedes it in the file does not belong to a new object of that name.
const (
	weekShards = 4
	// weekLayout must change with this format. A file with another layout is discarded.
	weekLayout = 1
	// peakSlots is the number of parts of a step. The file says in which of them a peak was.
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
	peak          peak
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

func (s *summary) appendTo(b []byte) []byte {
	slot := (s.peak.at - (s.end - weekStep) - 1) / peakSlot
	return appendVarints(b, int64(s.metric), s.before, s.after-s.before, max(s.peak.value, 0)*peakSlots+slot)
}

// decodeSummaries calls f with the summaries of the step that ends at Unix time end.
func decodeSummaries(b []byte, end int64, f func(summary)) {
	for len(b) > 0 {
		var numbers [4]int64
		for i := range numbers {
			v, n := binary.Varint(b)
			if n <= 0 {
				return
			}
			numbers[i], b = v, b[n:]
		}
		at := end - weekStep + (numbers[3]%peakSlots+1)*peakSlot
		f(summary{Metric(numbers[0]), end, numbers[1], numbers[1] + numbers[2], peak{at, numbers[3] / peakSlots}})
	}
}

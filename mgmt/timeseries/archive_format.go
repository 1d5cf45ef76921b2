package timeseries

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
)

// Keys in the archive. The header's key sorts last, so the header is never newer than the series.
const (
	nodePrefix     = "n" // + ID
	queuePrefix    = "q" // + ID, big-endian
	totalKey       = "t"
	vhostPrefix    = "v" // + name
	exchangePrefix = "x" // + length of the virtual host name, that name, the exchange name
	headerKey      = "z"
)

func queueKey(id uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(queuePrefix), id))
}

func exchangeKey(x objectName) string {
	return exchangePrefix + string([]byte{byte(len(x.vhost))}) + x.vhost + x.name
}

// parseExchangeKey is the inverse of exchangeKey. It takes the key without its prefix.
func parseExchangeKey(rest string) (x objectName, ok bool) {
	if rest == "" || len(rest) <= int(rest[0]) {
		return x, false
	}
	end := 1 + int(rest[0])
	return objectName{rest[1:end], rest[end:]}, true
}

// archiveHeader records which node wrote the file and up to when its series are complete.
type archiveHeader struct {
	Layout                uint32
	Node                  string
	Totals, Objects       int64 // Unix times: Totals covers the totals and nodes, Objects the rest
	TotalGaps, ObjectGaps gaps
	Began                 int64 // Sampler.began; 0 in a file of release 0.9.0
}

func (h *archiveHeader) encode() []byte {
	text, _ := json.Marshal(h) // cannot fail for numbers and a string
	return text
}

// archiveLayout is a checksum of the metric numbers and retention spans that saved series refer to. A
// file with a different layout is discarded. Increment the version when series.encode changes. Metrics from
// InStreams on are left out, because adding one at the end keeps a file valid.
var archiveLayout = sync.OnceValue(func() uint32 {
	const version = 1
	return crc32.ChecksumIEEE(fmt.Append(nil, version, metricTable[:InStreams], retainGlobal, retainBasic))
})

// encode serialises the parts of a series that a restart would lose, and returns nil if there are
// none. All numbers are varints:
//
//	entry  metric, value plus offset, number of tracks, the tracks
//	track  first; tail and last as deltas from the previous point; length of buf; buf
func (s *series) encode() (b []byte) {
	for i := range s.entries {
		l := &s.entries[i]
		if l.tracks == nil && (l.value == 0 || !l.metric.gauge()) {
			continue
		}
		b = appendVarints(b, int64(l.metric), l.value+l.offset, int64(len(l.tracks)))
		for j := range l.tracks {
			t := &l.tracks[j]
			b = appendVarints(b, t.first.at, t.first.value, t.tail.at-t.first.at, t.tail.value-t.first.value,
				t.last.at-t.tail.at, t.last.value-t.tail.value, int64(len(t.buf)))
			b = append(b, t.buf...)
		}
	}
	return b
}

func appendVarints(b []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// decodeSeries is the inverse of encode. The series shares no memory with b.
func decodeSeries(b []byte, keep retention) (s series, ok bool) {
	ok = true
	number := func() int64 {
		v, n := binary.Varint(b)
		b, ok = b[max(n, 0):], ok && n > 0
		return v
	}
	for ok && len(b) > 0 {
		f, value, tracks := number(), number(), number()
		if f < 0 || f >= int64(numMetrics) || tracks != 0 && tracks != int64(len(keep)) {
			return s, false
		}
		l := entry{metric: Metric(f), value: value}
		for range tracks {
			var t track
			t.first = point{number(), number()}
			t.tail = point{t.first.at + number(), t.first.value + number()}
			t.last = point{t.tail.at + number(), t.tail.value + number()}
			size := number()
			if size < 0 || size > int64(len(b)) {
				return s, false
			}
			t.buf, b = slices.Clone(b[:size]), b[size:]
			l.tracks = append(l.tracks, t)
		}
		s.entries = append(s.entries, l)
	}
	return s, ok
}

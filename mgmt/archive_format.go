package mgmt

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"slices"
	"sync"
)

// The keys of the archive. The header's sorts last, so it is never ahead of the series.
const (
	nodePrefix     = "n" // + ID
	queuePrefix    = "q" // + ID, big-endian
	totalKey       = "t"
	vhostPrefix    = "v" // + name
	exchangePrefix = "x" // + length of the virtual host's name, that name, the exchange's
	headerKey      = "z"
)

func queueKey(id uint64) string {
	return string(binary.BigEndian.AppendUint64([]byte(queuePrefix), id))
}

func exchangeKey(x objectName) string {
	return exchangePrefix + string([]byte{byte(len(x.vhost))}) + x.vhost + x.name
}

// parseExchangeKey is the inverse of exchangeKey, for what follows the prefix.
func parseExchangeKey(rest string) (x objectName, ok bool) {
	if rest == "" || len(rest) <= int(rest[0]) {
		return x, false
	}
	end := 1 + int(rest[0])
	return objectName{rest[1:end], rest[end:]}, true
}

// archiveHeader says whose series the file has, and up to when.
type archiveHeader struct {
	Layout                uint32
	Node                  string
	Totals, Objects       int64 // unix seconds up to which total and nodes, and all other series, are complete
	TotalGaps, ObjectGaps gaps
}

func (h *archiveHeader) encode() []byte {
	text, _ := json.Marshal(h) // of numbers and a string
	return text
}

// archiveLayout changes with the numbers of the figures and the spans, which saved series refer
// to. A file of another layout is begun anew. Raise the version when series.encode changes.
var archiveLayout = sync.OnceValue(func() uint32 {
	const version = 1
	return crc32.ChecksumIEEE(fmt.Append(nil, version, figureTable, retainGlobal, retainBasic))
})

// encode lays out what a restart would lose of a series, nil if that is nothing. All numbers are varints:
//
//	line   figure, value with its offset, number of tracks, the tracks
//	track  first, then tail and last as differences to the point before; length of buf, buf
func (s *series) encode() (b []byte) {
	for i := range s.lines {
		l := &s.lines[i]
		if l.past == nil && (l.value == 0 || !l.figure.gauge()) {
			continue
		}
		b = appendVarints(b, int64(l.figure), l.value+l.offset, int64(len(l.past)))
		for j := range l.past {
			t := &l.past[j]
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
		if f < 0 || f >= int64(numFigures) || tracks != 0 && tracks != int64(len(keep)) {
			return s, false
		}
		l := line{figure: figure(f), value: value}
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
			l.past = append(l.past, t)
		}
		s.lines = append(s.lines, l)
	}
	return s, ok
}

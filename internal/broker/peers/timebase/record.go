package timebase

import (
	"bytes"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"time"

	"amqpd/internal/plumbing/steady"
)

// record is the content of the clock file.
type record struct {
	steady.Reading
	// Shared means that the node's stored times count on the same clock as those of the other nodes.
	Shared bool
}

// encode returns two equal lines, so that a damaged byte loses nothing. An empty line keeps them apart even then. Their
// width is fixed, so that the real uptime does not change the course of a simulation.
func (r record) encode() []byte {
	text, _ := json.Marshal(r) // it has only numbers, a string and a bool
	return bytes.Repeat(fmt.Appendf(nil, "%s %-200s\n\n", checksum(text), text), 2)
}

func checksum(text []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(text)) }

// parseRecord returns the first intact line.
func parseRecord(content []byte) (r record, intact bool) {
	for line := range bytes.Lines(content) {
		sum, text, _ := bytes.Cut(bytes.TrimSpace(line), []byte(" "))
		if string(sum) == checksum(text) && json.Unmarshal(text, &r) == nil {
			return r, true
		}
	}
	return record{}, false
}

// elapsed returns the least time that can have passed between a reading of an earlier process and one of this process.
func elapsed(then, now steady.Reading) time.Duration {
	d := time.Duration(now.Wall - then.Wall)
	if now.Boot != "" && now.Boot == then.Boot && now.Uptime >= then.Uptime {
		d = min(d, now.Uptime-then.Uptime) // clones of a running machine share the ID, so the uptime is only a bound
	} else {
		d += min(then.Skew(), 0) // a wall clock that was behind may have been set since
	}
	return max(d, 0)
}

package refusal

import (
	"hash/crc32"
	"slices"
	"time"
)

const (
	freeTexts = 16
	textPause = time.Minute
)

// Repeats chooses which refusals of one connection to log: the first freeTexts different ones, and then one in each
// textPause. It skips a text that is among the last freeTexts that were logged. The zero value is ready to use.
type Repeats struct {
	logged []uint32 // checksums, oldest first; a text with a topic can be long
	last   time.Time
}

// Admit reports whether to log a refusal.
func (r *Repeats) Admit(text string, now time.Time) bool {
	sum, full := crc32.ChecksumIEEE([]byte(text)), len(r.logged) == freeTexts
	if slices.Contains(r.logged, sum) || (full && now.Sub(r.last) < textPause) {
		return false
	}
	if full {
		r.logged = r.logged[1:]
	}
	r.logged, r.last = append(r.logged, sum), now
	return true
}

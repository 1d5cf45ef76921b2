package store

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
)

// Damage describes data on disk that differs from what was written.
type Damage struct {
	File     string // path relative to the data directory
	From, To int64  // byte range; both are 0 if the whole file is affected
	What     string // describes the problem and the data lost

	remedy remedy
}

func (d Damage) String() string {
	if d.To == 0 {
		return fmt.Sprintf("%s: %s", d.File, d.What)
	}
	return fmt.Sprintf("%s, bytes %d to %d: %s", d.File, d.From, d.To, d.What)
}

// remedy is the action that repairDir takes for a Damage.
type remedy uint8

const (
	noRemedy       remedy = iota
	blankOut              // save the bytes and overwrite them with a blank record
	newHeader             // save the bytes and rewrite the segment header
	setAside              // move the file aside
	newLayout             // replace a sorted file with a plain one
	newDefinitions        // move the definitions file aside and rebuild it from its copy
)

// inLog returns the path of a log file relative to the data directory.
func inLog(name string) string { return logDirName + "/" + name }

// damageMax is the maximum number of Damage reports kept. All of them are logged.
const damageMax = 1000

// damages collects the damage found so far.
type damages struct {
	mu     sync.Mutex
	count  int
	list   []Damage
	report func(Damage) // if not nil, called instead of logging; set before use
}

// Damage returns the damage found since Open was called, up to a thousand reports. Any damage means
// that the node has lost data that it had promised to keep.
func (s *Store) Damage() []Damage {
	s.damages.mu.Lock()
	defer s.damages.mu.Unlock()
	return slices.Clone(s.damages.list)
}

// damage reports d unless it was reported before, and returns whether it is new. The store keeps running.
func (s *Store) damage(d Damage) bool {
	s.damages.mu.Lock()
	defer s.damages.mu.Unlock()
	known := func(k Damage) bool { return k.File == d.File && k.From == d.From && k.To == d.To && k.What == d.What }
	if slices.ContainsFunc(s.damages.list, known) {
		return false
	}
	s.damages.count++
	if len(s.damages.list) < damageMax {
		s.damages.list = append(s.damages.list, d)
	}
	if s.damages.report != nil {
		s.damages.report(d)
		return true
	}
	s.logger.Error("damage", "file", d.File, "from", d.From, "to", d.To, "what", d.What)
	return true
}

func (s *Store) damageCount() int {
	s.damages.mu.Lock()
	defer s.damages.mu.Unlock()
	return s.damages.count
}

// skipDamage reports the invalid data at sc's offset and advances sc to the next intact record.
func (s *Store) skipDamage(sc *scanner) error {
	from := sc.off
	if err := sc.resync(); err != nil {
		return err
	}
	what := describeLoss(sc.f, sc.segment, from, sc.off)
	s.damage(Damage{File: inLog(segmentName(sc.segment)), From: int64(from), To: int64(sc.off), What: what, remedy: blankOut})
	if what != lossPrefix+kindLosses[kindMessage] { // intact messages may have lost their entries
		s.keepSegment(sc.segment)
	}
	return nil
}

const lossPrefix = "corrupt; lost: "

// kindLosses describes what is lost with a record of each kind, unless the record was already indexed.
var kindLosses = [kindCount]string{
	kindMessage:     "a message",
	kindEnqueue:     "entries of a queue",
	kindSettle:      "a record of settled messages, which may reappear",
	kindDelivered:   "a record of deliveries",
	kindDrop:        "a record of a queue deletion",
	kindDefinitions: "changes of definitions",
	kindMark:        "nothing",
	kindCarried:     "a message",
	kindBlank:       "nothing",
}

// describeLoss describes the records in a damaged byte range of a segment, as far as their headers are
// still readable.
func describeLoss(f io.ReaderAt, segment, from, to uint32) string {
	var counts [kindCount]int
	n := 0
	p := make([]byte, recordHeaderSize)
	for off := from; off < to; n++ {
		if _, err := f.ReadAt(p, int64(off)); err != nil && !errors.Is(err, io.EOF) {
			return "cannot be read"
		}
		k, _, size, err := parseRecordHeader(p, segment, int(to-off)-recordHeaderSize)
		if err != nil {
			return "corrupt; its contents are lost"
		}
		counts[k]++
		off += recordHeaderSize + uint32(size)
	}
	var parts []string
	for k, count := range counts {
		switch {
		case count == 1:
			parts = append(parts, kindLosses[k])
		case count > 1:
			parts = append(parts, fmt.Sprintf("%d × %s", count, kindLosses[k]))
		}
	}
	return lossPrefix + strings.Join(parts, ", ")
}

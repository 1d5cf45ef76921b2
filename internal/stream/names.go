package stream

import (
	"math"
	"slices"
	"strings"
)

// A name has expired when retention has removed the consumer's next message, or the producer's last one. Retention
// differs between replicas, so the leader decides what is forgotten, and appends a record. That record holds a rule
// instead of a list, because a list of thousands of names would push messages out of a stream with a size limit.

// MaxNames is the number of stored offsets that a stream keeps, and that of producer sequences.
const MaxNames = maxNames

const (
	crowdedNames = maxNames - maxNames/8 // leaves room for the names that arrive until expired ones are forgotten
	// The names in all heads may take the stream's size divided by namesShare, but at least minNamesBytes.
	namesShare    = 8
	minNamesBytes = 256 << 10
	nameOverhead  = 6   // typical bytes of an update besides its name
	plainHead     = 256 // bytes that a head without names rarely exceeds
)

// Name is a producer's sequence or a stored offset.
type Name struct {
	Name     string
	Value    uint64
	Producer bool
	Expired  bool
}

// expired reports whether a stream that begins at the offset first has passed the name. An offset jump alone does not.
func (e *named) expired(first uint64) bool { return e.needs < first && (first-e.needs)%jumpSize != 0 }

// Names returns the producers and then the stored offsets, each in the order of their last update.
func (l *Log) Names() []Name {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.firstOffset()
	all := make([]Name, 0, len(l.tracking[sequences].byName)+len(l.tracking[storedOffsets].byName))
	for t := range tableCount {
		for e := l.tracking[t].oldest; e != nil; e = e.newer {
			all = append(all, Name{e.name, e.value, t == sequences, e.expired(first)})
		}
	}
	return all
}

// NameBytes estimates the bytes that names take in the heads of the segment files. Stats.Bytes lacks them.
func (l *Log) NameBytes() (sum int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, g := range l.segments {
		sum += max(g.start-plainHead, 0)
	}
	return sum
}

// Crowded reports whether the names are near their maximum number, or exceed their share of the stream's size.
func (l *Log) Crowded() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	producers, offsets := &l.tracking[sequences], &l.tracking[storedOffsets]
	inHeads := (2*producers.encodedSize() + offsets.encodedSize()) * int64(len(l.segments))
	share := max(l.retention.MaxBytes/namesShare, l.bytes/namesShare, minNamesBytes)
	return inHeads > share || len(offsets.byName) > crowdedNames
}

func (n *names) encodedSize() int64 { return n.text + nameOverhead*int64(len(n.byName)) }

// Displaced returns the stored offset that one under a new name would displace, if the stream has MaxNames.
func (l *Log) Displaced() (oldest Name, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := &l.tracking[storedOffsets]
	if len(n.byName) < maxNames {
		return oldest, false
	}
	return Name{Name: n.oldest.name, Value: n.oldest.value, Expired: n.oldest.expired(l.firstOffset())}, true
}

// HasExpiredNames reports whether any name has expired.
func (l *Log) HasExpiredNames() bool { return len(l.expiredNeeds(nil)) > 0 }

// expiredNeeds returns named.needs of the expired names, except for the stored offsets that are in use.
func (l *Log) expiredNeeds(inUse map[string]bool) (needs []uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := l.firstOffset()
	for t := range tableCount {
		n := &l.tracking[t]
		if n.lowest >= first {
			continue
		}
		n.lowest = math.MaxUint64
		for e := n.oldest; e != nil; e = e.newer {
			n.lowest = min(n.lowest, e.needs)
			if e.expired(first) && (t == sequences || !inUse[e.name]) {
				needs = append(needs, e.needs)
			}
		}
	}
	return needs
}

// Selection selects some of a stream's stored offsets, or of its producers.
type Selection struct {
	Producers bool
	Name      string
	Prefix    bool // Name is a prefix, which may be empty
	Expired   bool // only the names that have expired
}

// Forget removes the selected names, but keeps the stored offsets that are in use. It counts both.
func (w *Writer) Forget(s Selection, inUse map[string]bool) (forgotten, kept int) {
	w.flushOpen()
	rule := update{op: opForget, table: storedOffsets, name: s.Name, value: math.MaxUint64}
	if s.Producers {
		rule.table = sequences
	}
	if s.Prefix {
		rule.op = opForgetPrefix
	}
	if s.Expired {
		needs := w.l.expiredNeeds(nil)
		if len(needs) == 0 {
			return 0, 0
		}
		rule.value = slices.Max(needs)
	}
	return w.forget(rule, inUse)
}

// ForgetExpired removes at least half of the expired names that are not in use: those that retention passed first.
func (w *Writer) ForgetExpired(inUse map[string]bool) (forgotten int) {
	w.flushOpen()
	needs := w.l.expiredNeeds(inUse)
	if len(needs) == 0 {
		return 0
	}
	slices.Sort(needs)
	for t := range tableCount {
		n, _ := w.forget(update{op: opForgetPrefix, table: t, value: needs[(len(needs)-1)/2]}, inUse)
		forgotten += n
	}
	return forgotten
}

// forget appends a rule, unless it would remove nothing. The same record stores the offsets in use again, so that no
// crash or failover comes between the two. The Writer must have no open record.
func (w *Writer) forget(rule update, inUse map[string]bool) (forgotten, kept int) {
	updates := []update{rule}
	for e := w.l.tracking[rule.table].oldest; e != nil; e = e.newer {
		matches := e.name == rule.name || (rule.op == opForgetPrefix && strings.HasPrefix(e.name, rule.name))
		switch {
		case !matches || e.needs > rule.value:
		case rule.table == storedOffsets && inUse[e.name]:
			updates = append(updates, update{table: storedOffsets, name: e.name, value: e.value})
		default:
			forgotten++
		}
	}
	if forgotten > 0 {
		w.updates = updates
		w.flush()
	}
	return forgotten, len(updates) - 1
}

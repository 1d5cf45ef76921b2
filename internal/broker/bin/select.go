package bin

import (
	"fmt"
	"slices"

	"amqpd/internal/message"
	"amqpd/store"
)

// A search, an erasure and an undo choose messages in the same way: by a Selection. There is no index. The fates and the times are
// in the entries, so only a condition on the content makes the bin read the messages.

// Selection chooses some of a removal's messages. The zero value chooses all.
type Selection struct {
	Fates []string // with none, any fate but those in Except
	// Except has the fates that are left out.
	Except []string
	// After and Until limit when the messages have left, in steady Unix milliseconds. After is exclusive, and 0 means no limit.
	After, Until int64
	// Content has the conditions on the messages themselves, for Host.Compile. It is empty if there are none.
	Content []byte
}

// A Matcher checks the conditions of Selection.Content.
type Matcher interface {
	// Entry checks the conditions that need no read.
	Entry(e *store.Entry) bool
	// Reads reports whether there are others, which Payload checks.
	Reads() bool
	Payload(payload []byte) bool
}

// selector is a Selection that is ready for use.
type selector struct {
	Selection
	matcher Matcher // nil for all messages
	// before keeps out the messages of a history from this sequence number on. They have come since the work began.
	before uint64
}

func (b *Bin) newSelector(s Selection, vhost string, before uint64) (*selector, error) {
	ready := &selector{Selection: s, before: before}
	if len(s.Content) == 0 {
		return ready, nil
	}
	var err error
	ready.matcher, err = b.host.Compile(vhost, s.Content)
	return ready, err
}

func (s *selector) allowsFate(name string) bool {
	return (len(s.Fates) == 0 || slices.Contains(s.Fates, name)) && !slices.Contains(s.Except, name)
}

func (s *selector) allowsTimes(first, last int64) bool {
	return last > s.After && (s.Until == 0 || first <= s.Until)
}

func (s *selector) reads() bool { return s.matcher != nil && s.matcher.Reads() }

// fateOf returns how a message has left.
func (p *part) fateOf(e *store.Entry) string {
	if !p.isHistory() {
		return string(p.Reason)
	}
	return Fate(e.Priority).String()
}

// timeOf returns when a message has left.
func (p *part) timeOf(e *store.Entry) int64 {
	if !p.isHistory() {
		return p.At
	}
	return e.Expiry
}

// mayChoose reports whether a block may have a chosen message. REQUIRES Bin.mu.
func (s *selector) mayChoose(p *part, k *block) bool {
	if !p.isHistory() {
		return s.allowsFate(string(p.Reason)) && s.allowsTimes(p.At, p.At)
	}
	for fate, n := range k.used.fates {
		if n > 0 && s.allowsFate(fateNames[fate]) {
			return s.allowsTimes(k.first, k.at)
		}
	}
	return false
}

// window is the next messages of a part that a selection may choose. The holder has a reference to each.
type window struct {
	entries []store.Entry
	upTo    uint64 // the sequence number of the last entry that was looked at
	isLast  bool   // the part has no more for now
}

// windowAfter returns the next window after a sequence number. It looks at about stepMessages entries, and stops at about stepBytes.
func (b *Bin) windowAfter(p *part, s *selector, after uint64) (w window) {
	b.mu.Lock()
	defer b.mu.Unlock()
	defer func() { b.store.RetainAll(positionsOf(w.entries)) }()
	w.upTo = after
	looked, size := 0, 0
	var unpacked []store.Entry
	for _, k := range p.blocksFrom(after + 1) {
		if looked++; looked >= stepMessages {
			return w
		}
		if !s.mayChoose(p, k) {
			w.upTo = k.last
			continue
		}
		unpacked = k.unpack(unpacked[:0])
		looked += len(unpacked)
		for i := range unpacked {
			e := &unpacked[i]
			switch at := p.timeOf(e); {
			case p.isHistory() && e.Seq >= s.before:
				w.isLast = true
				return w
			case size >= stepBytes || len(w.entries) == stepMessages:
				return w
			case e.Seq > after && s.allowsTimes(at, at) && s.allowsFate(p.fateOf(e)) && (s.matcher == nil || s.matcher.Entry(e)):
				w.entries, size = append(w.entries, *e), size+int(e.Size)
			}
			w.upTo = max(w.upTo, e.Seq)
		}
	}
	w.isLast = true
	return w
}

// eachMatch calls visit for those entries whose content matches, until visit returns false. The payload is nil unless the
// selection has had to read the message, or needsPayload is set. A damaged message matches no content.
func (s *selector) eachMatch(reader *store.Reader, entries []store.Entry, needsPayload bool, visit func(e *store.Entry, payload []byte) bool) error {
	mustRead := needsPayload || s.reads()
	if mustRead {
		reader.Expect(store.Messages(entries, (*store.Entry).Message))
		defer reader.Done()
	}
	for i := range entries {
		var payload []byte
		if mustRead {
			var err error
			payload, err = reader.Read(entries[i].Pos)
			if err != nil && !store.Lost(err) {
				return fmt.Errorf("a message cannot be read now: %w", err)
			}
			if err != nil || !message.Valid(payload) || (s.reads() && !s.matcher.Payload(payload)) {
				continue
			}
		}
		if !visit(&entries[i], payload) {
			break
		}
	}
	return nil
}

// matching returns those entries whose content matches.
func (s *selector) matching(reader *store.Reader, entries []store.Entry) (chosen []store.Entry, err error) {
	err = s.eachMatch(reader, entries, false, func(e *store.Entry, _ []byte) bool {
		chosen = append(chosen, *e)
		return true
	})
	return chosen, err
}

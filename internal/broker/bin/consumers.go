package bin

import (
	"cmp"
	"encoding/json"
	"slices"

	"amqpd/store"
)

// A history knows through whom each acknowledged, rejected or taken message has left. The names are stored once a minute for each
// consumer, and the entries of the messages refer to that entry. So the list of a history's consumers is in the order of time, and
// ages at one end as its messages do.

// Consumer is the client through which a message has left. It is stored as JSON, so no field may be renamed.
type Consumer struct {
	User, Connection string
	Tag              string // "" for basic.get
}

// consumerSpan is the time, in milliseconds, for which new messages refer to the same entry of their consumer.
const consumerSpan = 60_000

// storedConsumer is a Consumer with its entry in the store, whose Expiry is the time of the first message that refers to it.
type storedConsumer struct {
	Consumer
	seq uint64
	pos store.Pos
	at  int64
}

func (c *storedConsumer) usage() usage {
	const overhead = 120
	size := int64(len(c.User) + len(c.Connection) + len(c.Tag) + overhead)
	return usage{records: size, memory: size}
}

// consumers has the consumers of one history. Bin.mu guards it.
type consumers struct {
	list   []storedConsumer    // oldest first
	recent map[Consumer]uint64 // the sequence numbers of those that were stored since recentAt
	// recentAt is when the first of recent was stored.
	recentAt int64
}

// referTo returns the value of the field Due with which the entry of a message names its consumer. A message that has reached a
// consumer is no longer delayed, so the field is free, and a time is never negative. REQUIRES mu.
func (b *Bin) referTo(g *store.Group, p *part, c *Consumer, now int64) int64 {
	all := &p.consumers
	if all.recent == nil || now >= all.recentAt+consumerSpan {
		all.recent, all.recentAt = map[Consumer]uint64{}, now
	}
	seq, isStored := all.recent[*c]
	if !isStored {
		text, _ := json.Marshal(c) // it has only strings
		e := store.Entry{Seq: b.number(), Pos: g.PutDurable(text, nil, nil), Size: uint32(len(text)), Group: consumerEntry, About: p.stored.Seq, Expiry: now}
		g.Enqueue(storeQueue, []store.Entry{e})
		b.addConsumer(p, *c, e)
		seq, all.recent[*c] = e.Seq, e.Seq
	}
	return -int64(seq)
}

// addConsumer takes in the stored entry of a consumer. REQUIRES mu.
func (b *Bin) addConsumer(p *part, c Consumer, e store.Entry) {
	stored := storedConsumer{c, e.Seq, e.Pos, e.Expiry}
	p.consumers.list = append(p.consumers.list, stored)
	b.count(p, stored.usage(), 1)
}

// consumerOf returns the consumer that the entry of a message names, or the zero value. REQUIRES Bin.mu.
func (p *part) consumerOf(e *store.Entry) Consumer {
	list := p.consumers.list
	i, found := slices.BinarySearchFunc(list, uint64(-e.Due), func(c storedConsumer, seq uint64) int { return cmp.Compare(c.seq, seq) })
	if e.Due >= 0 || !found {
		return Consumer{}
	}
	return list[i].Consumer
}

// unusedConsumers returns the number of a history's oldest consumers to which no message can refer any more. REQUIRES Bin.mu.
func (p *part) unusedConsumers() int {
	list := p.consumers.list
	if len(p.blocks) == 0 {
		return len(list)
	}
	n, _ := slices.BinarySearchFunc(list, p.blocks[0].first-consumerSpan, func(c storedConsumer, at int64) int { return cmp.Compare(c.at, at) })
	return n
}

// dropConsumers settles and releases the unused consumers of a history.
func (b *Bin) dropConsumers(p *part) {
	b.mu.Lock()
	all := &p.consumers
	n := p.unusedConsumers()
	numbers, positions := make([]uint64, n), make([]store.Pos, n)
	for i := range n {
		c := &all.list[i]
		numbers[i], positions[i] = c.seq, c.pos
		b.count(p, c.usage(), -1)
	}
	all.list = slices.Delete(all.list, 0, n)
	if len(all.list) == 0 {
		*all = consumers{}
	}
	b.mu.Unlock()
	b.settle(numbers...)
	b.store.ReleaseAll(positions)
}

package broker

import (
	"strings"
	"time"
	"unicode/utf8"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/handling"
	"amqpd/internal/message"
	"amqpd/queue"
)

const (
	// serviceFairKeys returns the largest keys of a fair queue from its leader.
	serviceFairKeys = "fair-keys"
	fairKeysTimeout = time.Second

	shownFairKeys = 10
	// shownKeyBytes is the length at which the name of a key is cut. A header can be as long as a frame.
	shownKeyBytes = 256
)

// FairKey describes one key of a fair queue.
type FairKey struct {
	Name           KeyName
	Ready, Unacked int
	Oldest         int64 // when the message of queue.KeyStats.Oldest arrived or became due, in unix ms
}

// KeyName is the name of a key. It comes from a publisher, and may hold any bytes.
type KeyName struct {
	// Known is false if the name was not asked for, if the message with the name cannot be read, or if that message has arrived under
	// another value of fair-by.
	Known bool
	Start string // the name, or its start if it is long; "" for the key of the messages that have none
	Bytes int    // the length of the whole name
}

type fairKeysRequest struct {
	Queue uint64
	Names bool
}

// LargestKeys returns the ten keys of a fair queue that have the most messages, wherever its leader is. It returns nil if the leader does
// not answer. A key is a part of a message, so names is only for a user of whom Agent.MayRead is true.
func (b *Broker) LargestKeys(id uint64, names bool) []FairKey {
	request := fairKeysRequest{id, names}
	node := ageHost{b}.LeaderOf(id)
	if node == "" {
		return b.localLargestKeys(request)
	}
	keys, _ := peer.Ask[[]FairKey](b.node, node, serviceFairKeys, fairKeysTimeout, request)
	return keys
}

// MayRead reports whether the user could get the messages of a queue.
func (a *Agent) MayRead(queue string) bool {
	return a.withChannel(func(ch *channel) error {
		_, err := ch.readable(amqp.MethodBasicGet, queue)
		return err
	}) == nil
}

// localLargestKeys is LargestKeys for a queue that this node leads.
func (b *Broker) localLargestKeys(r fairKeysRequest) []FairKey {
	q := b.ledByID(r.Queue)
	if q == nil {
		return nil
	}
	return q.largestKeys(r.Names)
}

// largestKeys describes the queue's largest keys. The queue knows only the hashes of its keys, so each name is read from a message.
// The queue keeps the names of its last answer, because the console asks every few seconds and a message may be large.
func (q *localQueue) largestKeys(withNames bool) []FairKey {
	q.mu.Lock()
	if q.gone {
		q.mu.Unlock()
		return nil
	}
	largest, rules, earlier := q.core.LargestKeys(shownFairKeys), q.headers, q.keyNames
	keys := make([]FairKey, len(largest))
	for i, k := range largest {
		arrival := q.b.stats.ages.Arrival(&q.arrivals, q.id, k.Oldest.Seq)
		keys[i] = FairKey{Ready: k.Ready, Unacked: k.Unacked, Oldest: max(arrival, k.Oldest.Due)}
		q.b.store.Retain(k.Oldest.Pos, 1)
	}
	q.mu.Unlock()

	names := map[uint64]KeyName{}
	for i, k := range largest {
		if withNames {
			keys[i].Name = earlier[k.Hash]
			if !keys[i].Name.Known {
				keys[i].Name = q.b.readKeyName(rules, &k)
			}
			names[k.Hash] = keys[i].Name
		}
		q.b.store.Release(k.Oldest.Pos)
	}
	if withNames {
		q.mu.Lock()
		q.keyNames = names
		q.mu.Unlock()
	}
	return keys
}

// readKeyName reads the name of a key from its oldest message. It may wait for the disk, so the caller holds a reference and no lock.
func (b *Broker) readKeyName(rules *handling.Rules, k *queue.KeyStats) KeyName {
	t := b.acquire()
	defer b.release(t)
	payload, err := t.reader.Read(k.Oldest.Pos)
	if err != nil {
		return KeyName{}
	}
	envelope, header, _ := message.Split(payload)
	name, ok := rules.FairKeyOf(envelope, header, k.Hash)
	if !ok {
		return KeyName{}
	}
	start := strings.Clone(name[:min(len(name), shownKeyBytes)])
	if utf8.ValidString(name) { // the cut must not make a text look binary
		start = strings.ToValidUTF8(start, "")
	}
	return KeyName{Known: true, Start: start, Bytes: len(name)}
}

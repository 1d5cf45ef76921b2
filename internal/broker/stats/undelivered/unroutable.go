package undelivered

import (
	"bytes"
	"cmp"
	"slices"
	"sync"

	"amqpd/amqp"
	"amqpd/internal/message"
)

// Client identifies the sender or receiver of a message.
type Client struct {
	User         string `json:"user,omitempty"`
	Connection   string `json:"connection,omitempty"`
	ProvidedName string `json:"connection_name,omitempty"`
	Protocol     string `json:"protocol,omitempty"`

	DeadLetteredBy string `json:"-"` // the queue that sent it, if no client did
}

// Unroutable stands for one client's messages with one key, for which an exchange had no queue.
type Unroutable struct {
	Vhost, Exchange string
	Key             []byte
	Client          Client
	Count           uint64 // since it entered the list
	First, Last     int64  // unix ms
	Returned        bool   // the last one was mandatory
	FormerQueue     string // where a binding that was removed would have routed the key, or ""
	// SubscriberLeft is when the exchange last lost a subscriber that is meant to come and go, such as an exclusive queue.
	// It is in unix ms, or 0.
	SubscriberLeft int64
}

// keptKeys limits a Keys.
const keptKeys = 16

// Keys holds an exchange's latest unroutable keys on one node. The zero value is empty. It is safe for concurrent use.
type Keys struct {
	mu   sync.Mutex
	list []*Unroutable // newest first
}

// Note records n messages. It does not allocate once the list is full, because publishing to topics without
// subscribers is normal traffic. A client that reconnects keeps its entry.
func (k *Keys) Note(now int64, key []byte, from *Client, n uint64, returned bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	i := slices.IndexFunc(k.list, func(u *Unroutable) bool {
		return bytes.Equal(u.Key, key) && u.Client.User == from.User && u.Client.ProvidedName == from.ProvidedName &&
			u.Client.DeadLetteredBy == from.DeadLetteredBy
	})
	if i < 0 {
		if len(k.list) < keptKeys {
			k.list = append(k.list, new(Unroutable))
		}
		i = len(k.list) - 1
		k.list[i].Key, k.list[i].Count = append(k.list[i].Key[:0], key...), 0
		k.list[i].First = now
	}
	u := k.list[i]
	u.Client, u.Count, u.Last, u.Returned = *from, u.Count+n, now, returned
	copy(k.list[1:], k.list[:i])
	k.list[0] = u
}

// AppendTo appends copies of the entries to list.
func (k *Keys) AppendTo(list []Unroutable, vhost, exchange string) []Unroutable {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, kept := range k.list {
		u := *kept
		u.Vhost, u.Exchange, u.Key = vhost, exchange, bytes.Clone(u.Key)
		list = append(list, u)
	}
	return list
}

// maxListed limits the result of Latest.
const maxListed = 200

// Latest sorts list, newest first, and returns its start.
func Latest(list []Unroutable) []Unroutable {
	slices.SortStableFunc(list, func(a, b Unroutable) int { return cmp.Compare(b.Last, a.Last) })
	return list[:min(len(list), maxListed)]
}

// Retained reports whether a content header is that of a retained MQTT message. Such a message is kept for later
// subscribers, so it is not lost if it has none yet.
func Retained(header []byte) bool {
	own, found := amqp.Lookup(message.Properties(header).Headers, "x-mqtt")
	if !found || own.Kind != amqp.KindTable {
		return false
	}
	_, found = amqp.Lookup(own.Data, "retain")
	return found
}

package broker

import (
	"cmp"
	"log/slog"
	"slices"
)

const (
	// unfinishedShare is the part of the memory limit, one of so many, from which on
	// unfinished messages are to blame for an alarm.
	unfinishedShare = 4
	// txMessageOctets is about what a message in a transaction takes beside its bytes.
	txMessageOctets = 400
)

// noteUnfinished records the memory that the client has tied up: held bytes of incomplete messages in
// the codec, plus open transactions.
func (c *conn) noteUnfinished(held int) {
	for _, ch := range c.open { // only the reader changes this list, so it needs no lock here
		if ch.tx != nil {
			held += ch.tx.octets
		}
	}
	if c.unfinished.Load() != int64(held) {
		c.unfinished.Store(int64(held))
	}
}

// endUnfinished is called when the memory runs low. While an alarm is on nothing is read
// from who publishes, so nobody can end what he has begun. Where that is what takes the memory,
// the alarm would stay for ever: the connections with most of it are closed.
func (b *Broker) endUnfinished() {
	most, sum := int64(b.Limits().Memory/unfinishedShare), int64(0)
	conns := b.connections()
	for _, c := range conns {
		sum += c.unfinished.Load()
	}
	if most == 0 || sum <= most {
		return
	}
	slices.SortFunc(conns, func(a, b *conn) int { return cmp.Compare(b.unfinished.Load(), a.unfinished.Load()) })
	n := 0
	for ; n < len(conns) && sum > most/2; n++ {
		sum -= conns[n].unfinished.Load()
	}
	b.log.Warn("closing connections: unfinished messages take the memory", slog.Int("connections", n))
	forceClose(conns[:n], "low on memory, and unfinished messages and transactions of this connection take it")
}

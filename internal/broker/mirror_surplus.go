package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/message"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// A damaged message that no replica has under its number may be on a mirror under another number; see mirror/surplus.go.
//
//	queueRef.fetch ─► adoptSurplus ═══► mirrors.surplus
//	                    └► Leader.Adopt

// serviceSurplus answers a mirror.Search with a surplusPage.
const serviceSurplus = "surplus"

const (
	// A page ends after this many entries of the surplus, of any size, or after these bytes or this time of reading.
	surplusPageEntries = 4096
	surplusPageBytes   = 1 << 20
	surplusPageTime    = 500 * time.Millisecond
	// adoptionTurn is how long the reader of a damaged message waits for adoptions. It may be the sender of all queues to a node.
	adoptionTurn = time.Second
)

// surplusPage has the intact messages that a search has found below Next.
type surplusPage struct {
	Entries  []store.Entry
	Messages [][]byte
	Next     uint64
}

var (
	errNoRoomToAdopt = errors.New("the disk has no room for its messages")
	errLeaderChanges = errors.New("the queue's leader is changing")
	errStillAdopting = errors.New("its messages are still being copied")
)

// keepsItsNumber reports whether e is a note, or a message that a requeue leaves in place.
func keepsItsNumber(e *store.Entry) bool { return e.Note() || e.Group != 0 || e.Key != store.Key{} }

// adoptSurplus adopts the messages of the mirrors that may be the damaged message seq, if this node leads the queue. What takes
// longer than adoptionTurn continues in the background. After an error, the damaged message must not be given up.
func (r *queueRef) adoptSurplus(seq uint64) error {
	q := r.here()
	if q == nil || r.stream != nil {
		return nil
	}
	b, began := q.b, time.Now()
	var skip meta.NodeSet
	for {
		number, search := q.nextSearch(seq, skip)
		if number == 0 {
			return nil
		}
		n, there := b.state.View().NodeNumbered(number)
		if !there {
			skip |= meta.Nodes(number)
			continue
		}
		if time.Since(began) >= adoptionTurn {
			b.mirrors.repairs.Add(func(*batch) { _ = r.adoptSurplus(seq) }) // the next read of the message meets an error again
			return fmt.Errorf("%w: %s: %w", errRepairUnavailable, n.Name, errStillAdopting)
		}
		page, err := peer.Ask[surplusPage](b.node, n.ID, serviceSurplus, repairTimeout, &search)
		if err == nil {
			err = q.adopt(seq, n, &search, &page)
		}
		if err != nil {
			return fmt.Errorf("%w: %s: %w", errRepairUnavailable, n.Name, err)
		}
	}
}

// nextSearch is Leader.NextSearch for the damaged message seq.
func (q *localQueue) nextSearch(seq uint64, skip meta.NodeSet) (node uint8, search mirror.Search) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.leader == nil {
		return 0, search
	}
	e, live := entryAt(q.core, seq)
	if !live || keepsItsNumber(&e) {
		return 0, search
	}
	return q.leader.NextSearch(e.Size, skip)
}

// adopt appends the messages of a page to the queue, unless the damaged message has left it meanwhile, as by a purge.
func (q *localQueue) adopt(damaged uint64, from *meta.Node, search *mirror.Search, page *surplusPage) error {
	bytes := 0
	for _, stored := range page.Messages {
		bytes += len(stored)
	}
	room, fits := q.b.store.Claim(bytes)
	defer room.Release()
	if !fits && bytes > 0 {
		return errNoRoomToAdopt
	}
	t := q.b.acquire()
	defer q.b.release(t)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.leader == nil || q.leader.Closed() {
		return errLeaderChanges
	}
	if _, live := entryAt(q.core, damaged); !live {
		return nil
	}
	adopted := 0
	for i, stored := range page.Messages {
		if e := &page.Entries[i]; q.leader.MayAdopt(e) {
			_, header, _ := message.Split(stored)
			e.Pos = q.b.store.PutCopy(stored)
			q.leader.Adopt(t.now, e, header, &t.fx)
			t.perform(q)
			adopted++
		}
	}
	q.leader.Searched(from.Number, search, page.Next)
	if adopted > 0 {
		q.b.log.Warn("a replica may have a damaged message under another number: the queue takes back the messages of that size "+
			"that only the replica has, so some may be delivered twice", slog.String("vhost", q.vhost.name),
			slog.String("queue", q.name), slog.Uint64("seq", damaged), slog.String("node", from.Name), slog.Int("messages", adopted))
	}
	return nil
}

// surplus answers a search of a queue's leader.
func (m *mirrors) surplus(search mirror.Search) (page surplusPage) {
	var entries []store.Entry
	page.Next = search.End
	m.core(search.Queue, func(core *queue.Queue) {
		for word, set := range core.Live(search.From) {
			if len(entries) >= surplusPageEntries {
				page.Next = min(word*64, search.End)
				return
			}
			if set &^= search.Has.Word(word); set != 0 {
				entries = core.AppendEntries(entries, word, set)
			}
		}
	})
	began, bytes := time.Now(), 0
	for _, e := range entries {
		if e.Seq < search.From || e.Seq >= search.End || e.Size != search.Size || keepsItsNumber(&e) {
			continue
		}
		if stored := m.message(messageRequest{search.Queue, e.Seq}); len(stored) > 0 {
			page.Entries, page.Messages = append(page.Entries, e), append(page.Messages, stored)
			bytes += len(stored)
		}
		if bytes >= surplusPageBytes || time.Since(began) >= surplusPageTime {
			page.Next = e.Seq + 1
			break
		}
	}
	return page
}

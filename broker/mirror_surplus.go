package broker

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"amqpd/broker/internal/peer"
	"amqpd/cluster/meta"
	"amqpd/message"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// A damaged message that no replica has under its number may be on a mirror under another number; see mirror/surplus.go.
//
//	queueRef.fetch ─► adoptSurplus ═══► mirrors.surplus, mirrors.message
//	                    └► Leader.Adopt

// serviceSurplus answers a surplusRequest with about surplusPage entries, in order. Only nodes with peer.ThisVersion are asked.
const serviceSurplus = "surplus"

const surplusPage = 256

var (
	errNoRoomToAdopt = errors.New("the disk has no room for its messages")
	errLeaderChanges = errors.New("the queue's leader is changing")
)

// surplusRequest asks for the entries of a replica from From to below End that are not in Has, and whose bodies have Size bytes.
type surplusRequest struct {
	Queue, From, End uint64
	Has              mirror.Numbers
	Size             uint32
}

// keepsItsNumber reports whether e is a note, or a message that a requeue leaves in place.
func keepsItsNumber(e *store.Entry) bool { return e.Note() || e.Group != 0 || e.Key != store.Key{} }

// adoptSurplus adopts the messages of the mirrors that may be the damaged message seq, if this node leads the queue. After an
// error, the damaged message must not be given up.
func (r *queueRef) adoptSurplus(seq uint64) error {
	q := r.here()
	if q == nil || r.stream != nil {
		return nil
	}
	request, nodes := q.surplusRequest(seq)
	for number := range nodes.All() {
		n, there := q.b.state.View().NodeNumbered(number)
		if !there || slices.Contains(q.b.node.Lacking(peer.ThisVersion), n.Name) {
			continue
		}
		adopted, err := q.adoptFrom(n, seq, request)
		if adopted > 0 {
			q.b.log.Warn("a replica may have a damaged message under another number: the queue takes back each message of that size "+
				"that only the replica has, so some may be delivered twice", slog.String("vhost", r.vhost.name),
				slog.String("queue", r.name), slog.Uint64("seq", seq), slog.String("node", n.Name), slog.Int("messages", adopted))
		}
		if err != nil {
			return fmt.Errorf("%w: %s: %w", errRepairUnavailable, n.Name, err)
		}
	}
	return nil
}

// surplusRequest returns what to ask for the damaged message seq, and which nodes.
func (q *localQueue) surplusRequest(seq uint64) (request surplusRequest, nodes meta.NodeSet) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.leader == nil || q.leader.WithSurplus() == 0 {
		return request, 0
	}
	e, live := entryAt(q.core, seq)
	if !live || keepsItsNumber(&e) {
		return request, 0
	}
	return surplusRequest{Queue: q.id, End: q.core.NextSeq(), Has: q.leader.Has(), Size: e.Size}, q.leader.WithSurplus()
}

// adoptFrom adopts the messages that node n has for a request, and returns their number.
func (q *localQueue) adoptFrom(n *meta.Node, damaged uint64, request surplusRequest) (adopted int, err error) {
	for {
		page, err := peer.Ask[[]store.Entry](q.b.node, n.ID, serviceSurplus, repairTimeout, &request)
		if err != nil || len(page) == 0 {
			return adopted, err
		}
		for _, e := range page {
			stored, err := q.b.askMessage(n, messageRequest{q.id, e.Seq})
			if err != nil {
				return adopted, err
			}
			added, err := q.adopt(damaged, e, stored)
			if err != nil {
				return adopted, err
			}
			if added {
				adopted++
			}
		}
		request.From = page[len(page)-1].Seq + 1
	}
}

// adopt appends a mirror's entry with its message, which is empty if the mirror cannot read it either.
func (q *localQueue) adopt(damaged uint64, e store.Entry, stored []byte) (added bool, err error) {
	if len(stored) == 0 {
		return false, nil
	}
	room, fits := q.b.store.Claim(len(stored))
	defer room.Release()
	if !fits {
		return false, errNoRoomToAdopt
	}
	_, header, _ := message.Split(stored)
	t := q.b.acquire()
	defer q.b.release(t)
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.leader == nil || q.leader.Closed() {
		return false, errLeaderChanges
	}
	if _, live := entryAt(q.core, damaged); !live || q.leader.Adopted(e.Seq) { // a purge or another reader came first
		return false, nil
	}
	e.Pos = q.b.store.PutCopy(stored)
	q.leader.Adopt(t.now, &e, header, &t.fx)
	t.perform(q)
	return true, nil
}

// surplus answers a surplusRequest.
func (m *mirrors) surplus(request surplusRequest) (page []store.Entry) {
	m.core(request.Queue, func(core *queue.Queue) {
		var entries []store.Entry
		for word, set := range core.Live(request.From) {
			if set &^= request.Has.Word(word); set == 0 {
				continue
			}
			entries = core.AppendEntries(entries[:0], word, set)
			for _, e := range entries {
				if e.Seq >= request.From && e.Seq < request.End && e.Size == request.Size && !keepsItsNumber(&e) {
					page = append(page, e)
				}
			}
			if len(page) >= surplusPage {
				return
			}
		}
	})
	return page
}

package broker

import (
	"amqpd/internal/broker/sessions/retained"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
)

// expiryHost implements sessionexpiry.Host.
type expiryHost struct{ b *Broker }

func (h expiryHost) Connected(vhost string, ids []string) (map[string]bool, error) {
	return h.b.clients.Connected(vhost, ids)
}

func (h expiryHost) SessionStamp(v *meta.Vhost, client string) int64 {
	return h.b.table.SessionStamp(retained.Vhost{Name: v.Name, Birth: v.Birth}, client)
}

func (h expiryHost) Apply(c meta.Command) error { return h.b.Apply(c) }

func (h expiryHost) ChangeBindings(commands []meta.Command) error {
	t := h.b.acquire()
	defer h.b.release(t)
	return h.b.changeBindings(t, commands)
}

func (h expiryHost) Consumers(id uint64) (n int, consumed, led bool) {
	q := h.b.ledQueue(id)
	if q == nil {
		return 0, false, false
	}
	_, n = q.counters()
	return n, q.consumed.Load(), true
}

func (h expiryHost) MayOwe(id uint64) bool {
	q := h.b.queueByID(id)
	return q != nil && q.mayOwe()
}

func (h expiryHost) DeleteIfUnused(view *meta.View, ids []uint64) {
	t := h.b.acquire()
	defer h.b.release(t)
	t.tryToDelete(ids, condition{ifUnused: true, bindingsOf: view, reason: undelivered.NoMembers})
}

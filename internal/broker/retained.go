package broker

import (
	"context"
	"log/slog"
	"math"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/limits/quota"
	"amqpd/internal/broker/sessions/retained"
	"amqpd/internal/broker/stats/undelivered"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
	"amqpd/store"
)

// DefaultRetainedMaxBytes is the default of Options.RetainedMaxBytes.
const DefaultRetainedMaxBytes = 1 << 30

func (c *conn) Table() protocol.Table {
	if c.table == nil {
		c.table = c.b.table.Connect(c.vhost.identity(), retainedClient{c})
	}
	return c.table
}

// awaitTable commits what the connection has written to the table, if anything.
func (c *conn) awaitTable() {
	if c.table != nil {
		_ = c.table.Commit() // it fails only if the node stops
	}
}

// identity names the virtual host in the table. A deleted one gets an identity that no other has.
func (v *vhost) identity() retained.Vhost {
	id := retained.Vhost{Name: v.name, Birth: math.MaxUint64}
	if d, ok := v.b.state.View().Vhost(v.name); ok && v.b.vhost(v.name) == v {
		id.Birth = d.Birth
	}
	return id
}

// retainedClient implements retained.Client.
type retainedClient struct{ c *conn }

func (k retainedClient) ID() string { return k.c.login.allowed.ClientID }

func (k retainedClient) Connected() bool { return k.c.connected() }

func (k retainedClient) AwaitRoom(n int) (store.Claim, bool) {
	k.c.in.NotePublish()
	return k.c.batch.claimRoom(store.Need{Bytes: n, Largest: n})
}

func (k retainedClient) Authorize(r *protocol.Retained) error {
	if err := k.c.afterDrop(); err != nil {
		return err
	}
	x, err := k.c.writable(r.Exchange)
	if err != nil {
		return err
	}
	if e := k.c.authorizeTopic(amqp.MethodBasicPublish, write, x, r.Key); e != nil {
		return e
	}
	return nil
}

func (k retainedClient) AdmitTopic(size int64) error {
	return k.c.b.admitTopic(&k.c.login.accounts[quotaRetained], size, k.c.name)
}

func (k retainedClient) AdmitSession(size int64) error {
	if k.c.named.hasStoredQueue() {
		return nil
	}
	return k.c.takeQuota(0, quotaDefinitions, size, false)
}

// admitTopic returns the refusal of a retained topic of size bytes, or nil. owner names the account.
func (b *Broker) admitTopic(a *quota.Account, size int64, owner string) error {
	if b.takeQuota(quotaRetained, a, size, owner) {
		return nil
	}
	return amqp.ResourceError(amqp.MethodBasicPublish, "%s", quotaRetained.refusal(0).Text)
}

// retainedHost implements retained.Host.
type retainedHost struct{ b *Broker }

func (h retainedHost) MaxBytes() int64 { return max(h.b.options.Load().RetainedMaxBytes, 0) }

func (h retainedHost) AdmitTopic(size int64) error {
	return h.b.admitTopic(new(quota.Account), size, "a delayed will")
}

func (h retainedHost) Unreadable(err error, where ...slog.Attr) bool {
	return h.b.unreadable(err, where...)
}

func (h retainedHost) KeepsDeleted(v retained.Vhost) bool {
	h.b.definitions.Lock() // the change that has deleted the virtual host may not have begun its removal yet
	defer h.b.definitions.Unlock()
	return h.b.bin.KeepsRetained(h.b.vhostDeletionID(&meta.Vhost{Name: v.Name, Birth: v.Birth}))
}

func (h retainedHost) Record(ctx context.Context, timeout time.Duration, c meta.Command) error {
	return h.b.record(ctx, timeout, c)
}

func (h retainedHost) Publish(wills []*retained.Will) {
	t := h.b.acquire()
	defer h.b.release(t)
	t.tick()
	var of []*retained.Will // by index in t.msgs
	for _, w := range wills {
		t.addWill(w)
		w.Owed = nil
		for len(of) < len(t.msgs) {
			of = append(of, w)
		}
	}
	t.b.store.AwaitDisk() // not for space: the caller may be a client that returns
	extend := t.b.store.Extend
	if t.b.life.held.halting.Load() {
		extend = t.b.store.ExtendAtStop
	}
	if !extend(&t.room, t.need) {
		for q, i := range t.localTargets {
			of[i].Owed = append(of[i].Owed, q.id)
		}
		t.refuse()
	}
	t.publishGathered(func() {
		for i, w := range of {
			if t.msgs[i].nodeDown {
				w.Owed = append(w.Owed, t.queueOf(int32(i)).id)
			}
		}
	})
}

// keepWill leaves the will of a connection that is ending to the table, for the local queues, which have no room for it. The
// connection must not wait, because its deliveries may be what fills the disk. Any other batch is left as it is.
func (t *batch) keepWill() {
	c := t.owner
	if c == nil || !c.life.codecEnding {
		return
	}
	owed := make([][]uint64, len(t.msgs))
	for q, i := range t.localTargets {
		owed[i] = append(owed[i], q.id)
	}
	for i, queues := range owed {
		m := &t.msgs[i]
		name, key, _ := amqp.SplitEnvelope(m.env)
		r := &protocol.Retained{Exchange: string(name), Key: string(key), Header: slices.Clone(m.header), Body: slices.Clone(m.body)}
		if queues != nil && !t.b.table.KeepWill(&retained.Will{Retained: r, Vhost: c.vhost.identity(), Owed: queues}) {
			t.b.stats.drops.Add(undelivered.NoRoom, len(queues))
		}
	}
}

// addWill adds a will to the batch. It is dropped if its exchange or virtual host is gone.
func (t *batch) addWill(w *retained.Will) {
	v := t.b.vhost(w.Vhost.Name)
	env, err := amqp.AppendEnvelope(nil, w.Exchange, w.Key[:min(len(w.Key), amqp.MaxShortString)])
	if v == nil || v.identity() != w.Vhost || err != nil {
		return
	}
	m := batchMessage{env: env, header: w.Header, body: w.Body, ttl: -1}
	p := m.takeTraits()
	if w.Owed != nil {
		m.redelivered = true
		for _, id := range w.Owed {
			if q := t.b.queueByID(id); q != nil {
				t.addInternal(m, []*queueRef{q})
			}
		}
		return
	}
	t.routing = exchange.Message{Key: []byte(w.Key), Headers: p.Headers}
	if queues, err := v.route(t, w.Exchange, &m, nil); err == nil {
		t.addInternal(m, queues)
	}
}

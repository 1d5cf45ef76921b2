package retained

import (
	"errors"
	"log/slog"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/sessions/lww"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/plumbing/varint"
	"amqpd/internal/protocol"
	"amqpd/store"
)

// Client is a connection that uses the table.
type Client interface {
	// ID returns its client ID.
	ID() string
	// Connected reports whether the client is still there.
	Connected() bool
	// Authorize checks the permissions for publishing r.
	Authorize(r *protocol.Retained) error
	// AwaitRoom waits until the store has room for a message of n bytes, or the client has left.
	AwaitRoom(n int) (store.Claim, bool)
	// AdmitTopic and AdmitSession return an error if a new entry may not take size bytes of memory.
	AdmitTopic(size int64) error
	AdmitSession(size int64) error
}

// connTable implements protocol.Table. It belongs to its connection's reader.
type connTable struct {
	x                       *Table
	c                       Client
	retained, session, will string // scopes
	written                 uint64 // sequence number of the last write; 0 once that is committed
	stateUnread             bool   // the client left before State could be read, so its session must stay as it is
	stateStamp              int64  // of the session state when the connection last read or stored it
	batching, pulled        bool   // BeginLookups was called, and a lookup since has waited for the other nodes
}

// Connect returns the table as a client of a virtual host uses it.
func (x *Table) Connect(v Vhost, c Client) protocol.Table {
	return &connTable{x: x, c: c, retained: v.scope(KindMessage), session: v.scope(KindSession), will: v.scope(KindWill)}
}

// errWitness refuses the use of a witness's table.
var errWitness = amqp.NotAllowed(0, "this node is a witness, which holds no retained messages or sessions: use another node").
	Because(amqp.CauseUnsupported)

// writable returns the node's table, ready for a write.
func (k *connTable) writable() (*Table, error) {
	if k.x.node.Witness() {
		return nil, errWitness
	}
	k.x.activate()
	return k.x, nil
}

// current returns the node's table once it has caught up with the others.
func (k *connTable) current() (*Table, error) {
	x, err := k.writable()
	if err == nil {
		x.awaitCurrent()
	}
	return x, err
}

// own returns the key of the connection's client ID in a scope.
func (k *connTable) own(scope string) lww.Key {
	return lww.Key{Scope: scope, Name: k.c.ID()}
}

// retry repeats a read that fails now, for as long as the client waits. It returns false if that has left first.
func (k *connTable) retry(read func() error) bool {
	waits := func(time.Duration, error) bool { return k.c.Connected() && k.x.node.Context().Err() == nil }
	return !errors.Is(disk.RetryWhile(waits, read), disk.ErrUnreadable)
}

func (k *connTable) wrote(seq uint64) { k.written = max(k.written, seq) }

func (k *connTable) Retain(r *protocol.Retained) error {
	if err := k.c.Authorize(r); err != nil {
		return err
	}
	x, err := k.writable()
	if err != nil {
		return err
	}
	if err := x.admitTopic(k.retained, r, k.c); err != nil {
		if len(r.Body) == 0 { // there is nothing to delete, and no room for a tombstone
			return nil
		}
		return err
	}
	if len(r.Body) > 0 {
		room, fits := k.c.AwaitRoom(len(r.Body))
		if !fits {
			return errNoRoom
		}
		defer room.Release()
	}
	seq, err := x.retain(k.retained, r)
	k.wrote(seq)
	return err
}

var errNoRoom = peer.Unavailable("the disk has no room for retained messages")

// admitTopic returns nil if r adds nothing to the quota, or if that has room for its topic.
func (x *Table) admitTopic(scope string, r *protocol.Retained, by interface{ AdmitTopic(int64) error }) error {
	key := lww.Key{Scope: scope, Name: r.Topic}
	if x.entries.Has(key) || (len(r.Body) == 0 && x.entries.Stamp(key) != 0) {
		return nil
	}
	err := by.AdmitTopic(lww.MemoryOf(r.Topic))
	if err != nil && len(r.Body) > 0 {
		x.refused.Add(1)
	}
	return err
}

// retain sets or deletes a retained message. The error says that the limit is reached.
func (x *Table) retain(scope string, r *protocol.Retained) (seq uint64, err error) {
	key, now := lww.Key{Scope: scope, Name: r.Topic}, steady.Now()
	if len(r.Body) == 0 {
		return x.entries.Delete(key, now.UnixNano()), nil
	}
	limit := x.host.MaxBytes()
	w := lww.Write{Key: key, Value: appendMessageHead(nil, r), Rest: r.Body, Expires: nanoseconds(r.Expires), Limit: limit}
	if seq, err = x.entries.Put(&w, now.UnixNano()); err == nil {
		return seq, nil
	}
	x.refused.Add(1)
	vhost := decodeScope(scope).vhost
	if x.node.MayWarn(tableQueue, scope) {
		x.node.Log().Warn("messages are not retained, because the virtual host has reached mqtt-retained-max-bytes",
			slog.String("vhost", vhost), slog.String("topic", r.Topic), slog.Int64("limit", limit))
	}
	return seq, amqp.ResourceError(amqp.MethodBasicPublish, "the retained messages of vhost '%s' have reached their limit of %d bytes", vhost, limit)
}

func (k *connTable) NextRetained(prefix, after string, match func(topic string) bool) (r protocol.Retained, found bool) {
	return k.SeekRetained(prefix, after, match, nil)
}

// BeginLookups implements protocol.Table.
func (k *connTable) BeginLookups() { k.batching = true }

// EndLookups implements protocol.Table.
func (k *connTable) EndLookups() { k.batching, k.pulled = false, false }

// SeekRetained implements protocol.Table.
func (k *connTable) SeekRetained(prefix, after string, match func(topic string) bool, skip func(topic string) string) (r protocol.Retained, found bool) {
	x, err := k.current()
	if err != nil {
		return r, false
	}
	if after == "" && !k.pulled {
		// Another node may have routed a message just before the subscription was there, and not have sent
		// its entry yet. The subscriber would be left with the previous value.
		x.pull()
		k.pulled = k.batching
	}
	return x.seekRetained(k.retained, prefix, after, match, skip, k.retry)
}

// seekRetained is protocol.Table.SeekRetained. It reads through attempt, and ends if that returns false.
// Otherwise it passes over a message that cannot be read, which is logged.
func (x *Table) seekRetained(scope, prefix, after string, match func(topic string) bool, skip func(topic string) string,
	attempt func(read func() error) bool,
) (r protocol.Retained, found bool) {
	for now := steady.Now().UnixNano(); !found; {
		if after, found = x.entries.SeekSkipping(scope, prefix, after, now, match, skip); !found {
			break
		}
		read := func() (err error) {
			r, found, err = x.retained(lww.Key{Scope: scope, Name: after}, now)
			return err
		}
		if !attempt(read) {
			break
		}
	}
	return r, found
}

// retained returns the retained message of a topic.
func (x *Table) retained(key lww.Key, now int64) (r protocol.Retained, found bool, err error) {
	it, found, err := x.entries.Get(key, now)
	if !found {
		return r, false, err
	}
	f := varint.NewReader(it.Value)
	r = readMessage(&f)
	r.Topic, r.Expires = key.Name, timeOf(it.Expires)
	return r, !f.Failed(), nil
}

func (k *connTable) State() (state []byte) {
	x, err := k.current()
	if err != nil {
		return nil
	}
	k.stateStamp = x.entries.Stamp(k.own(k.session))
	k.stateUnread = !k.retry(func() error {
		it, _, err := x.entries.Get(k.own(k.session), steady.Now().UnixNano())
		state = it.Value
		return err
	})
	return state
}

func (k *connTable) SetState(state []byte, expires time.Time) error {
	x, err := k.current()
	switch {
	case k.stateUnread:
		return protocol.ErrHangUp
	case len(state) == 0 && err != nil:
		return nil
	case err != nil:
		return err
	case len(state) == 0:
		k.wrote(x.entries.Clear(k.own(k.session), steady.Now().UnixNano()))
		return nil
	}
	if key := k.own(k.session); !x.entries.Has(key) {
		if err := k.c.AdmitSession(lww.MemoryOf(key.Name)); err != nil {
			return err
		}
	}
	seq, _ := x.entries.Put(&lww.Write{Key: k.own(k.session), Value: state, Expires: nanoseconds(expires)}, steady.Now().UnixNano())
	k.wrote(seq)
	k.stateStamp = x.entries.Stamp(k.own(k.session))
	return nil
}

// StateIsCurrent implements protocol.Table.
func (k *connTable) StateIsCurrent() bool {
	x := k.x
	if x.node.Single() {
		return true
	}
	return x.pullAll() && x.entries.Stamp(k.own(k.session)) == k.stateStamp && k.stateStamp >= x.node.View().TableLostAt()
}

func (k *connTable) DelayWill(w *protocol.Retained, delay time.Duration) error {
	if err := k.c.Authorize(w); err != nil {
		return err
	}
	x, err := k.writable()
	if err != nil {
		return err
	}
	now := steady.Now()
	d := delayedWill{Retained: *w, due: now.Add(delay).UnixMilli() + 1, node: x.node.ID()} // rounded up, so that it is never early
	seq, _ := x.entries.Put(&lww.Write{Key: k.own(k.will), Value: d.appendHead(nil), Rest: w.Body}, now.UnixNano())
	k.wrote(seq)
	return nil
}

func (k *connTable) EndWill(publish bool) error {
	x, err := k.current()
	if err != nil {
		return nil //nolint:nilerr // a witness has no will to end
	}
	publishNow := func() error {
		seq, err := x.wills.publishNow(k.own(k.will))
		k.wrote(seq)
		return err
	}
	if k.stateUnread || publish && !k.retry(publishNow) {
		return protocol.ErrHangUp
	}
	k.wrote(x.entries.Clear(k.own(k.will), steady.Now().UnixNano()))
	return nil
}

func (k *connTable) Commit() error {
	if k.written == 0 {
		return nil
	}
	if k.x.commit(k.written) != nil {
		return protocol.ErrHangUp
	}
	k.written = 0
	return nil
}

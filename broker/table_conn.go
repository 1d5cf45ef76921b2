package broker

import (
	"encoding/binary"
	"log/slog"
	"math"
	"time"

	"amqpd/amqp"
	"amqpd/internal/lww"
	"amqpd/internal/quota"
	"amqpd/protocol"
)

// DefaultRetainedMaxBytes is the default of Options.RetainedMaxBytes.
const DefaultRetainedMaxBytes = 1 << 30

// connTable implements protocol.Table. It belongs to its connection's reader.
type connTable struct {
	c                       *conn
	retained, session, will string // scopes
	written                 uint64 // sequence number of the last write; 0 once that is committed
}

func (c *conn) Table() protocol.Table {
	if c.table == nil {
		v := c.vhost
		c.table = &connTable{c: c, retained: v.scope(kindRetained), session: v.scope(kindSession), will: v.scope(kindWill)}
	}
	return c.table
}

// scope returns the virtual host's scope for a kind of entries. A deleted one gets a scope that no other has.
func (v *vhost) scope(kind tableKind) string {
	s := tableScope{kind, math.MaxUint64, v.name}
	if d, ok := v.b.state.View().Vhost(v.name); ok && v.b.vhost(v.name) == v {
		s.birth = d.Birth
	}
	return s.encode()
}

// awaitTable commits what the connection has written to the table, if anything.
func (c *conn) awaitTable() {
	if c.table != nil {
		_ = c.table.Commit() // it fails only if the node stops
	}
}

// errWitness refuses the use of a witness's table.
var errWitness = amqp.NotAllowed(0, "this node is a witness, which holds no retained messages or sessions: use another node")

// writable returns the node's table, ready for a write.
func (k *connTable) writable() (*table, error) {
	if k.c.b.initial.Witness {
		return nil, errWitness
	}
	x := &k.c.b.table
	x.activate()
	return x, nil
}

// current returns the node's table once it has caught up with the others.
func (k *connTable) current() (*table, error) {
	x, err := k.writable()
	if err == nil {
		x.awaitCurrent()
	}
	return x, err
}

// own returns the key of the connection's client ID in a scope.
func (k *connTable) own(scope string) lww.Key {
	return lww.Key{Scope: scope, Name: k.c.login.allowed.ClientID}
}

func (k *connTable) wrote(seq uint64) { k.written = max(k.written, seq) }

// authorize checks the permissions for publishing r.
func (k *connTable) authorize(r *protocol.Retained) error {
	x, err := k.c.writable(r.Exchange)
	if err != nil {
		return err
	}
	if e := k.c.authorizeTopic(amqp.MethodBasicPublish, write, x, r.Key); e != nil {
		return e
	}
	return nil
}

func (k *connTable) Retain(r *protocol.Retained) error {
	if err := k.authorize(r); err != nil {
		return err
	}
	x, err := k.writable()
	if err != nil {
		return err
	}
	if !x.admitTopic(k.retained, r, &k.c.login.accounts[quotaRetained], k.c.name) {
		if len(r.Body) == 0 { // there is nothing to delete, and no room for a tombstone
			return nil
		}
		return amqp.ResourceError(amqp.MethodBasicPublish, "%s", quotaRetained.refusal(0).Text)
	}
	if len(r.Body) > 0 {
		k.c.throttle()
	}
	seq, err := x.retain(k.retained, r)
	k.wrote(seq)
	return err
}

// admitTopic reports whether the table has an entry for r's topic, or may get one. owner names the account.
func (x *table) admitTopic(scope string, r *protocol.Retained, a *quota.Account, owner string) bool {
	if x.entries.Stamp(lww.Key{Scope: scope, Name: r.Topic}) != 0 || x.b.takeQuota(quotaRetained, a, lww.MemoryOf(r.Topic), owner) {
		return true
	}
	if len(r.Body) > 0 {
		x.refused.Add(1)
	}
	return false
}

// retain sets or deletes a retained message. The error says that the limit is reached.
func (x *table) retain(scope string, r *protocol.Retained) (seq uint64, err error) {
	key, now := lww.Key{Scope: scope, Name: r.Topic}, time.Now()
	if len(r.Body) == 0 {
		return x.entries.Delete(key, now.UnixNano()), nil
	}
	limit := max(x.b.options.Load().RetainedMaxBytes, 0)
	w := lww.Write{Key: key, Value: appendMessageHead(nil, r), Rest: r.Body, Expires: nanoseconds(r.Expires), Limit: limit}
	if seq, err = x.entries.Put(&w, now.UnixNano()); err == nil {
		return seq, nil
	}
	x.refused.Add(1)
	vhost := decodeScope(scope).vhost
	if x.b.node.MayWarn(tableQueue, scope) {
		x.b.log.Warn("messages are not retained, because the virtual host has reached mqtt-retained-max-bytes",
			slog.String("vhost", vhost), slog.String("topic", r.Topic), slog.Int64("limit", limit))
	}
	return seq, amqp.ResourceError(amqp.MethodBasicPublish, "the retained messages of vhost '%s' have reached their limit of %d bytes", vhost, limit)
}

func (k *connTable) NextRetained(prefix, after string, match func(topic string) bool) (r protocol.Retained, found bool) {
	return k.SeekRetained(prefix, after, match, nil)
}

// SeekRetained implements protocol.RetainedSeeker.
func (k *connTable) SeekRetained(prefix, after string, match func(topic string) bool, skip func(topic string) string) (r protocol.Retained, found bool) {
	x, err := k.current()
	if err != nil {
		return r, false
	}
	if after == "" {
		// Another node may have routed a message just before the subscription was there, and not have sent
		// its entry yet. The subscriber would be left with the previous value.
		x.pull()
	}
	return x.seekRetained(k.retained, prefix, after, match, skip)
}

// nextRetained is protocol.Table.NextRetained.
func (x *table) nextRetained(scope, prefix, after string, match func(topic string) bool) (r protocol.Retained, found bool) {
	return x.seekRetained(scope, prefix, after, match, nil)
}

// seekRetained is protocol.RetainedSeeker.SeekRetained. It passes over a message that cannot be read, which is logged.
func (x *table) seekRetained(scope, prefix, after string, match func(topic string) bool, skip func(topic string) string) (r protocol.Retained, found bool) {
	for now := time.Now().UnixNano(); !found; {
		if after, found = x.entries.SeekSkipping(scope, prefix, after, now, match, skip); !found {
			break
		}
		r, found = x.retained(lww.Key{Scope: scope, Name: after}, now)
	}
	return r, found
}

// retained returns the retained message of a topic.
func (x *table) retained(key lww.Key, now int64) (r protocol.Retained, found bool) {
	it, found, _ := x.entries.Get(key, now)
	if !found {
		return r, false
	}
	f := tableFields{rest: it.Value}
	r = f.message()
	r.Topic, r.Expires = key.Name, timeOf(it.Expires)
	return r, !f.short
}

func (k *connTable) State() []byte {
	x, err := k.current()
	if err != nil {
		return nil
	}
	it, _, _ := x.entries.Get(k.own(k.session), time.Now().UnixNano()) // a failure is logged
	return it.Value
}

func (k *connTable) SetState(state []byte, expires time.Time) error {
	x, err := k.current()
	switch {
	case len(state) == 0 && err != nil:
		return nil
	case err != nil:
		return err
	case len(state) == 0:
		k.wrote(x.entries.Clear(k.own(k.session), time.Now().UnixNano()))
		return nil
	}
	if key := k.own(k.session); x.entries.Stamp(key) == 0 && !k.c.named.hasStoredQueue() {
		if err := k.c.takeQuota(0, quotaDefinitions, lww.MemoryOf(key.Name), false); err != nil {
			return err
		}
	}
	seq, _ := x.entries.Put(&lww.Write{Key: k.own(k.session), Value: state, Expires: nanoseconds(expires)}, time.Now().UnixNano())
	k.wrote(seq)
	return nil
}

func (k *connTable) DelayWill(w *protocol.Retained, delay time.Duration) error {
	if err := k.authorize(w); err != nil {
		return err
	}
	x, err := k.writable()
	if err != nil {
		return err
	}
	now := time.Now()
	d := delayedWill{Retained: *w, due: now.Add(delay).UnixMilli() + 1, node: x.b.node.ID()} // rounded up, so that it is never early
	seq, _ := x.entries.Put(&lww.Write{Key: k.own(k.will), Value: d.appendHead(nil), Rest: w.Body}, now.UnixNano())
	k.wrote(seq)
	return nil
}

func (k *connTable) EndWill(publish bool) error {
	x, err := k.current()
	if err != nil {
		return nil //nolint:nilerr // a witness has no will to end
	}
	if publish {
		k.wrote(x.wills.publishNow(k.own(k.will)))
	}
	k.wrote(x.entries.Clear(k.own(k.will), time.Now().UnixNano()))
	return nil
}

func (k *connTable) Commit() error {
	if k.written == 0 {
		return nil
	}
	if k.c.b.table.commit(k.written) != nil {
		return protocol.ErrHangUp
	}
	k.written = 0
	return nil
}

// nanoseconds converts a time to lww.Item.Expires.
func nanoseconds(t time.Time) int64 {
	if t.IsZero() || t.Unix() >= math.MaxInt64/int64(time.Second) {
		return 0
	}
	return max(t.UnixNano(), 1)
}

// timeOf undoes nanoseconds.
func timeOf(ns int64) time.Time {
	if ns == 0 {
		return time.Time{}
	}
	return time.Unix(0, ns)
}

// appendMessageHead appends what precedes the body in the value of a message: exchange, key and header.
func appendMessageHead(b []byte, r *protocol.Retained) []byte {
	if b == nil {
		b = make([]byte, 0, len(r.Exchange)+len(r.Key)+len(r.Header)+3*binary.MaxVarintLen16)
	}
	return appendTableField(appendTableField(appendTableField(b, r.Exchange), r.Key), r.Header)
}

func appendTableField[S string | []byte](b []byte, s S) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// tableFields reads the fields of a value.
type tableFields struct {
	rest  []byte
	short bool // a field was incomplete
}

func (f *tableFields) number() uint64 {
	v, n := binary.Uvarint(f.rest)
	if n <= 0 {
		f.short = true
		return 0
	}
	f.rest = f.rest[n:]
	return v
}

func (f *tableFields) bytes() (b []byte) {
	if n := f.number(); n <= uint64(len(f.rest)) {
		b, f.rest = f.rest[:n:n], f.rest[n:]
	} else {
		f.short = true
	}
	return b
}

// message reads the output of appendMessageHead and the body.
func (f *tableFields) message() (r protocol.Retained) {
	r.Exchange, r.Key, r.Header = string(f.bytes()), string(f.bytes()), f.bytes()
	r.Body = f.rest
	return r
}

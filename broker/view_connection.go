package broker

import (
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/broker/auth"
	"amqpd/protocol"
)

// ConnectionView is a client connection at one moment (management-api §8.3).
// It is a plain value: copy it to keep it. Tables and lists are shared and read
// only.
type ConnectionView struct {
	ConnectionID
	State       string // "running", "blocking", "blocked", "flow", "closing"
	Node        string
	Vhost, User string
	Protocol    string // "AMQP 0-9-1"
	Mechanism   string // of the login: "PLAIN", "AMQPLAIN", "EXTERNAL"…
	Type        string // "network"
	Host        string // our side's address
	Port        int
	TLS         *TLSView // nil on a plain connection

	ClientProperties amqp.Table // as the client sent them, capabilities included
	ProvidedName     string     // connection_name of the client properties, "" without one

	Channels    int
	ChannelMax  int           // 0: no limit
	FrameMax    int           // bytes; 0: no limit
	Heartbeat   time.Duration // "timeout"; 0: none
	ConnectedAt time.Time

	Received, Sent               uint64 // bytes
	ReceivedPackets, SentPackets uint64 // reads from the socket and writes to it
	SendPending                  int64  // bytes waiting to be sent

	// LastBlockedBy is "resource" for an alarm, "flow" for a consumer or a disk
	// that could not follow, "none"; LastBlocked is when that began last, zero
	// for never.
	LastBlockedBy string
	LastBlocked   time.Time
}

// ConnectionID says which connection something belongs to.
type ConnectionID struct {
	Name     string // "1.2.3.4:5 -> 6.7.8.9:5672"
	PeerHost string
	PeerPort int
}

// TLSView is what was negotiated on a TLS connection.
type TLSView struct {
	Protocol    string // "tlsv1.3"
	KeyExchange string // "any" since TLS 1.3
	Cipher      string // "aes_128_gcm"
	Hash        string // "aead"
	// The client's certificate, "" without one.
	PeerSubject, PeerIssuer, PeerValidity string
}

// session is what a connection is for good once it is open. It never changes,
// so that views need no lock for it.
type session struct {
	in          *vhost
	id          ConnectionID
	host        string
	port        int
	vhost, user string
	mechanism   string
	client      protocol.Client
	provided    string
	heartbeat   time.Duration
	tls         *TLSView
}

// opened notes what the connection is, which makes it visible.
func (c *conn) opened(client protocol.Client) {
	s := &session{
		in:    c.vhost,
		vhost: c.vhost.name, user: c.user.Name, mechanism: c.mechanism, client: client,
		heartbeat: c.beat.interval(), tls: tlsView(c.nc),
	}
	s.host, s.port = hostPort(c.nc.LocalAddr())
	s.id.Name = c.name
	s.id.PeerHost, s.id.PeerPort = hostPort(c.nc.RemoteAddr())
	if v, ok := client.Properties.Get("connection_name"); ok {
		s.provided, _ = v.Str()
	}
	c.session.Store(s)
	c.b.churn.connectionsCreated.Add(1)
	c.b.tellConnection(s, "created")
}

// hostPort takes an address apart; what has no port is all host.
func hostPort(a net.Addr) (host string, port int) {
	host, p, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String(), 0
	}
	port, _ = strconv.Atoi(p)
	return host, port
}

// EachConnection calls f with every open connection, in no order, until f
// returns false. The view is filled anew for each call and valid during it. No
// lock is held while f runs.
func (b *Broker) EachConnection(f func(*ConnectionView) bool) {
	var v ConnectionView
	for _, c := range b.connections() {
		if c.view(&v) && !f(&v) {
			return
		}
	}
}

// Connection is the open connection of that name.
func (b *Broker) Connection(name string) (v ConnectionView, ok bool) {
	if c := b.connection(name); c != nil {
		ok = c.view(&v)
	}
	return v, ok
}

// connections lists the connections there are, those in handshake included.
func (b *Broker) connections() []*conn {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Collect(maps.Keys(b.conns))
}

// connection finds an open connection by name, nil if there is none.
func (b *Broker) connection(name string) *conn {
	b.mu.Lock()
	defer b.mu.Unlock()
	for c := range b.conns {
		if !c.relayed && c.name == name && c.session.Load() != nil { // a relay gets its name late
			return c
		}
	}
	return nil
}

// view fills v in; false: the connection is not open yet.
func (c *conn) view(v *ConnectionView) bool {
	s := c.session.Load()
	if s == nil || c.relayed {
		return false
	}
	*v = ConnectionView{
		ConnectionID: s.id, Node: c.b.o.NodeName, Vhost: s.vhost, User: s.user, Protocol: s.client.Protocol,
		Mechanism: s.mechanism, Type: "network", Host: s.host, Port: s.port, TLS: s.tls,
		ClientProperties: s.client.Properties, ProvidedName: s.provided,
		ChannelMax: int(s.client.ChannelMax), FrameMax: int(s.client.FrameMax), Heartbeat: s.heartbeat, ConnectedAt: c.since,
		Received: uint64(c.received.Load()), Sent: uint64(c.out.written.Load()),
		ReceivedPackets: c.reads.Load(), SentPackets: c.out.writes.Load(), SendPending: c.out.size.Load(),
	}
	v.State, v.LastBlockedBy = c.flowState()
	if at := c.heldAt.Load(); at != 0 {
		v.LastBlocked = time.UnixMilli(at)
	}
	c.out.mu.Lock()
	v.Channels = len(c.open)
	c.out.mu.Unlock()
	return true
}

// flowShown is how long a connection shows "flow" after it was held back.
const flowShown = 5 * time.Second

// flowState says how the connection is doing and what held it last.
func (c *conn) flowState() (state, by string) {
	held := c.heldAt.Load()
	by = "none"
	if held != 0 {
		by = "flow"
		if c.heldByAlarm.Load() {
			by = "resource"
		}
	}
	switch {
	case c.ending.Load():
		return "closing", by
	case c.b.alarms.active.Load() != 0:
		if c.blocked.Load() && by == "resource" {
			return "blocked", by
		}
		return "blocking", by
	case by == "flow" && c.b.clock()-held < flowShown.Milliseconds():
		return "flow", by
	}
	return "running", by
}

// heldBack notes that the connection is not read from now, because of an alarm
// or because what it publishes cannot be taken as fast.
func (c *conn) heldBack(alarm bool) {
	c.heldByAlarm.Store(alarm)
	c.heldAt.Store(c.b.clock())
}

// CloseConnection makes the reader of the open connection of that name close it
// with 320, CONNECTION_FORCED - reason. It does not wait for that; false: there
// is no such connection.
func (b *Broker) CloseConnection(name, reason string) bool {
	c := b.connection(name)
	if c == nil {
		return false
	}
	forceClose([]*conn{c}, "%s", reason)
	return true
}

// CloseConnectionsOf does it for all open connections of a user, and returns how
// many there were.
func (b *Broker) CloseConnectionsOf(user, reason string) (n int) {
	conns := slices.DeleteFunc(b.connections(), func(c *conn) bool {
		s := c.session.Load()
		return s == nil || c.relayed || s.user != user
	})
	forceClose(conns, "%s", reason)
	return len(conns)
}

// tlsView describes the TLS session of a connection, nil without one.
func tlsView(nc net.Conn) *TLSView {
	tc, ok := nc.(*tls.Conn)
	if !ok {
		return nil
	}
	s := tc.ConnectionState()
	v := describeSuite(s.Version, s.CipherSuite)
	if len(s.PeerCertificates) > 0 {
		peer := s.PeerCertificates[0]
		v.PeerSubject, v.PeerIssuer = auth.DistinguishedName(peer.RawSubject), auth.DistinguishedName(peer.RawIssuer)
		v.PeerValidity = peer.NotBefore.UTC().Format(time.RFC3339) + " - " + peer.NotAfter.UTC().Format(time.RFC3339)
	}
	return v
}

// tlsVersions are RabbitMQ's names of the protocol versions.
var tlsVersions = map[uint16]string{
	tls.VersionTLS10: "tlsv1", tls.VersionTLS11: "tlsv1.1", tls.VersionTLS12: "tlsv1.2", tls.VersionTLS13: "tlsv1.3",
}

// describeSuite takes the name of a cipher suite apart, as in
// TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 and TLS_AES_128_GCM_SHA256.
func describeSuite(version, suite uint16) *TLSView {
	name := strings.ToLower(strings.TrimPrefix(tls.CipherSuiteName(suite), "TLS_"))
	exchange, cipher, with := strings.Cut(name, "_with_")
	if !with {
		exchange, cipher = "any", name
	}
	v := &TLSView{Protocol: tlsVersions[version], KeyExchange: exchange, Cipher: cipher, Hash: "aead"}
	if i := strings.LastIndexByte(cipher, '_'); i > 0 && strings.HasPrefix(cipher[i+1:], "sha") {
		v.Cipher = cipher[:i]
		if !strings.Contains(cipher, "_gcm") && !strings.Contains(cipher, "poly1305") {
			v.Hash = cipher[i+1:]
		}
	}
	return v
}

// ChannelView is a channel at one moment (management-api §8.4). It is a plain
// value.
type ChannelView struct {
	Name   string // "1.2.3.4:5 -> 6.7.8.9:5672 (1)"
	Number int
	Node   string
	Vhost  string
	User   string
	Conn   ConnectionID
	State  string // "running", "flow", "closing"

	Confirm       bool // confirm.select was done
	Transactional bool // tx.select was done

	Consumers           int
	Unacknowledged      int // deliveries that wait for their acknowledgement
	Unconfirmed         int // publishes that wait for their confirm
	UncommittedMessages int // published in the open transaction
	UncommittedAcks     int // settled in the open transaction
	Prefetch            int // for consumers that start from now on; 0: no limit
	GlobalPrefetch      int // shared by all consumers of the channel; 0: no limit

	IdleSince time.Time // when it last did something; zero: in use within the last seconds

	// Stats has Publish, Confirm, ReturnUnroutable, DropUnroutable, Deliver,
	// DeliverNoAck, Get, GetNoAck, GetEmpty, DeliverGet, Redeliver and Ack.
	Stats Counters
}

// channelName is a channel's name in the management API.
func channelName(connection string, number uint16) string {
	return fmt.Sprintf("%s (%d)", connection, number)
}

// EachChannel calls f with every channel of every open connection, those of a
// connection together and in the order in which they were opened, until f
// returns false. The view is filled anew for each call and valid during it. No
// lock is held while f runs.
func (b *Broker) EachChannel(f func(*ChannelView) bool) {
	var v ChannelView
	for _, c := range b.connections() {
		if !c.eachChannel(&v, f) {
			return
		}
	}
}

// ChannelsOf is EachChannel for the connection of that name; false: there is
// none.
func (b *Broker) ChannelsOf(connection string, f func(*ChannelView) bool) bool {
	c := b.connection(connection)
	if c == nil {
		return false
	}
	c.eachChannel(new(ChannelView), f)
	return true
}

// Channel is the channel of that name.
func (b *Broker) Channel(name string) (v ChannelView, ok bool) {
	connection, _, found := cutLast(name, " (")
	if !found {
		return v, false
	}
	b.ChannelsOf(connection, func(w *ChannelView) bool {
		if w.Name == name {
			v, ok = *w, true
		}
		return !ok
	})
	return v, ok
}

// eachChannel fills v in for each channel and calls f; false: f did not want
// more.
func (c *conn) eachChannel(v *ChannelView, f func(*ChannelView) bool) bool {
	s := c.session.Load()
	if s == nil || c.relayed {
		return true
	}
	state, _ := c.flowState()
	c.out.mu.Lock()
	open := append([]*channel(nil), c.open...)
	c.out.mu.Unlock()
	for _, ch := range open {
		ch.view(v, s)
		if state == "flow" && v.State == "running" {
			v.State = "flow"
		}
		if !f(v) {
			return false
		}
	}
	return true
}

// view fills v in.
func (ch *channel) view(v *ChannelView, s *session) {
	*v = ChannelView{
		Name: channelName(s.id.Name, ch.id), Number: int(ch.id), Node: ch.c.b.o.NodeName,
		Vhost: s.vhost, User: s.user, Conn: s.id, State: "running", GlobalPrefetch: int(ch.limit.Load()),
	}
	ch.shown.fill(v)
	o := &ch.c.out
	o.mu.Lock()
	defer o.mu.Unlock()
	ch.noteLocked(s.in)
	if ch.c.b.clock()-ch.activeAt >= idleAfter.Milliseconds() {
		v.IdleSince = time.UnixMilli(ch.activeAt)
	}
	v.Unacknowledged, v.Stats = ch.unacked.live, ch.countsLocked()
	if k := len(ch.confirms.pending); k > 0 {
		v.Unconfirmed = int(ch.confirms.pending[k-1].upTo - ch.confirms.sent)
	}
}

// cutLast cuts s around the last sep.
func cutLast(s, sep string) (before, after string, found bool) {
	i := strings.LastIndex(s, sep)
	if i < 0 {
		return s, "", false
	}
	return s[:i], s[i+len(sep):], true
}

// ConsumerView is a subscription at one moment (management-api §8.5). It is a
// plain value; Arguments is shared and read only.
type ConsumerView struct {
	Tag         string
	Vhost       string
	Queue       string
	Channel     string // name of the channel, "" for none
	Number      int    // of the channel
	Node        string // that the client is connected to; the queue may be on another one
	User        string
	Conn        ConnectionID
	AckRequired bool
	Exclusive   bool
	Active      bool   // it is served: no other one is the single active consumer
	Status      string // "up", "single_active", "waiting"
	Prefetch    int    // 0: no limit
	Priority    int64  // x-priority
	Unacked     int    // deliveries that it has not settled
	Arguments   amqp.Table
}

// EachConsumer calls f with every consumer of every open connection, until f
// returns false. The view is filled anew for each call and valid during it. No
// lock is held while f runs.
func (b *Broker) EachConsumer(f func(*ConsumerView) bool) {
	var v ConsumerView
	for _, c := range b.connections() {
		if !c.eachConsumer(&v, nil, f) {
			return
		}
	}
}

// ConsumersOf is EachConsumer for the channel of that name.
func (b *Broker) ConsumersOf(channel string, f func(*ConsumerView) bool) {
	connection, _, found := cutLast(channel, " (")
	if !found {
		return
	}
	if c := b.connection(connection); c != nil {
		c.eachConsumer(new(ConsumerView), &channel, f)
	}
}

// QueueConsumers lists the consumers of a queue, the oldest first.
func (b *Broker) QueueConsumers(vhost, queue string) (list []ConsumerView) {
	if q := b.queue(vhost, queue); q != nil {
		return q.viewConsumers()
	}
	return nil
}

func (q *localQueue) viewConsumers() (list []ConsumerView) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for k := range q.core.EachConsumer {
		var v ConsumerView
		k.Owner.(*consumer).viewLocked(&v)
		list = append(list, v)
	}
	return list
}

// eachConsumer fills v in for each consumer, of one channel if that is not nil,
// and calls f; false: f did not want more.
func (c *conn) eachConsumer(v *ConsumerView, channel *string, f func(*ConsumerView) bool) bool {
	s := c.session.Load()
	if s == nil {
		return true
	}
	c.out.mu.Lock()
	consumers := append([]*consumer(nil), c.consumers...)
	c.out.mu.Unlock()
	for _, k := range consumers {
		if channel != nil && channelName(s.id.Name, k.ch.id) != *channel {
			continue
		}
		k.queue.mu.Lock()
		k.viewLocked(v)
		k.queue.mu.Unlock()
		if !f(v) {
			return false
		}
	}
	return true
}

// viewLocked fills v in. REQUIRES the queue's mu.
func (k *consumer) viewLocked(v *ConsumerView) {
	q := k.queue
	*v = ConsumerView{
		Tag: k.Tag, Vhost: q.vhost.name, Queue: q.name, Number: int(k.ch.id), Node: k.ch.c.node,
		AckRequired: !k.NoAck, Exclusive: k.Exclusive, Active: k.Active(), Status: "up",
		Prefetch: k.Prefetch, Priority: k.Priority, Unacked: k.Unacked(), Arguments: k.arguments,
	}
	if q.singleActive {
		v.Status = "waiting"
		if v.Active {
			v.Status = "single_active"
		}
	}
	if s := k.ch.c.session.Load(); s != nil {
		v.Channel, v.User, v.Conn = channelName(s.id.Name, k.ch.id), s.user, s.id
	}
}

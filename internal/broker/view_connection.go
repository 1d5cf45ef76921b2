package broker

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/amqp"
	"amqpd/internal/broker/clients/wire"
	"amqpd/internal/plumbing/socket"
	"amqpd/internal/protocol"
)

// ConnectionView is a snapshot of a client connection (management-api §8.3). Copy it to keep it. Its
// tables and slices are shared and must not be changed.
type ConnectionView struct {
	ConnectionID
	State       string // "running", "blocking", "blocked", "flow", "closing"
	Node        string
	Vhost, User string
	Protocol    string // for example "AMQP 0-9-1"
	Mechanism   string // SASL mechanism of the login, for example "PLAIN"
	Type        string // "network"
	Host        string // local address
	Port        int
	TLS         *TLSView // nil without TLS

	ClientProperties amqp.Table // as the client sent them, including capabilities
	ProvidedName     string     // connection_name from the client properties, or ""

	// A client of AMQP 1.0 has these. Sessions is nil in a view that comes from another node.
	ContainerID string                        `json:",omitempty"`
	Sessions    func() []protocol.SessionView `json:"-"`

	Unacknowledged int `json:",omitempty"` // deliveries on all its channels that are not settled yet

	Channels      int
	Subscriptions int           // of a stream protocol
	ChannelMax    int           // 0 means no limit
	FrameMax      int           // bytes; 0 means no limit
	Heartbeat     time.Duration // "timeout" in the API; 0 means none
	ConnectedAt   time.Time

	Received, Sent               uint64 // bytes
	ReceivedPackets, SentPackets uint64 // socket reads and writes
	SendPending                  int64  // bytes waiting to be sent

	// LastBlockedBy is "resource" for an alarm, "flow" for a slow consumer or disk, or "none".
	// LastBlocked is when the last block began, or zero.
	LastBlockedBy string
	LastBlocked   time.Time
}

// ConnectionID identifies a connection.
type ConnectionID struct {
	Name     string // "1.2.3.4:5 -> 6.7.8.9:5672"
	PeerHost string
	PeerPort int
}

// TLSView holds the negotiated parameters of a TLS connection.
type TLSView struct {
	Protocol    string // "tlsv1.3"
	KeyExchange string // "any" since TLS 1.3
	Cipher      string // "aes_128_gcm"
	Hash        string // "aead"
	// The client's certificate. The fields are empty if it sent none.
	PeerSubject, PeerIssuer, PeerValidity string
}

// session holds the attributes of an open connection that never change, so views can read them without
// a lock.
type session struct {
	identity    ClientIdentity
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

// opened creates the session, which makes the connection visible in views.
func (c *conn) opened(client protocol.Client) {
	s := &session{
		in:    c.vhost,
		vhost: c.vhost.name, user: c.login.user.Name, mechanism: c.login.mechanism, client: client,
		heartbeat: c.beat.Interval(), tls: tlsView(c.nc),
	}
	s.host, s.port = hostPort(c.nc.LocalAddr())
	s.id.Name = c.name
	s.id.PeerHost, s.id.PeerPort = hostPort(c.nc.RemoteAddr())
	if v, ok := client.Properties.Get("connection_name"); ok {
		s.provided, _ = v.Str()
	}
	c.session.Store(s.identified())
	c.b.stats.open.Add(s.vhost, c.name, c)
	c.targets.ListIn(&c.b.stats.byQueue, c)
	c.b.stats.churn.connectionsCreated.Add(1)
	c.b.notifyConnection(s, "created")
	c.connectionEvent("connection.created")
}

// EachSession calls f for every session of this node's AMQP 1.0 connections.
func (b *Broker) EachSession(f func(*protocol.SessionView)) {
	if b.ClientGauges()[gaugeWithSessions] == 0 {
		return
	}
	for _, c := range b.connections() {
		if s := c.session.Load(); s != nil && s.client.Sessions != nil {
			for _, v := range s.client.Sessions() {
				f(&v)
			}
		}
	}
}

// hostPort splits an address. An address without a port is returned whole as the host.
func hostPort(a net.Addr) (host string, port int) {
	host, p, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String(), 0
	}
	port, _ = strconv.Atoi(p)
	return host, port
}

// EachConnection calls f for every open connection, by virtual host and name, until f returns false. The
// view is valid only during the call. No lock is held while f runs.
func (b *Broker) EachConnection(f func(*ConnectionView) bool) {
	var v ConnectionView
	for c := range b.stats.open.All {
		if c.view(&v) && !f(&v) {
			return
		}
	}
}

// ClientName returns what a client calls itself, which for MQTT is its client ID and for AMQP 1.0 its container, or "".
func (v *ConnectionView) ClientName() string {
	property, _ := v.ClientProperties.Get("client_id")
	id, _ := property.Str()
	return cmp.Or(v.ProvidedName, id, v.ContainerID)
}

// Connection returns the open connection with the given name.
func (b *Broker) Connection(name string) (v ConnectionView, ok bool) {
	if c := b.connection(name); c != nil {
		ok = c.view(&v)
	}
	return v, ok
}

// connections lists all connections, including those still in their handshake.
func (b *Broker) connections() []*conn {
	b.registry.mu.Lock()
	defer b.registry.mu.Unlock()
	return slices.AppendSeq(make([]*conn, 0, len(b.registry.conns)), maps.Keys(b.registry.conns))
}

// connection returns the open client connection with the given name, or nil.
func (b *Broker) connection(name string) *conn { return b.stats.open.Find(name) }

// view fills in v. It returns false for a relay or a connection that is not open yet.
func (c *conn) view(v *ConnectionView) bool {
	s := c.session.Load()
	if s == nil || c.origin.relayed {
		return false
	}
	*v = ConnectionView{
		ConnectionID: s.id, Node: c.b.initial.NodeName, Vhost: s.vhost, User: s.user, Protocol: s.client.Protocol,
		Mechanism: s.mechanism, Type: "network", Host: s.host, Port: s.port, TLS: s.tls,
		ClientProperties: s.client.Properties, ProvidedName: s.provided, ContainerID: s.client.ContainerID, Sessions: s.client.Sessions,
		ChannelMax: int(s.client.ChannelMax), FrameMax: int(s.client.FrameMax), Heartbeat: s.heartbeat, ConnectedAt: c.since,
		Received: uint64(c.traffic.received.Load()), Sent: uint64(c.out.Written()),
		ReceivedPackets: c.traffic.reads.Load(), SentPackets: c.out.Writes(), SendPending: c.out.Size(),
	}
	v.State, v.LastBlockedBy = c.flowState()
	if at := c.flow.blockedAt.Load(); at != 0 {
		v.LastBlocked = time.UnixMilli(at)
	}
	c.out.Mu.Lock()
	v.Channels, v.Subscriptions = c.lists.openChannels(), c.lists.subscriptions()
	for _, ch := range c.lists.channels {
		v.Unacknowledged += ch.unacked.live
	}
	c.out.Mu.Unlock()
	return true
}

// openChannels returns the number of channels. Those of a stream protocol's publishers do not count.
func (l *connLists) openChannels() int {
	if len(l.channels) > 0 && l.channels[0].publisher != nil {
		return 0
	}
	return len(l.channels)
}

// flowShown is how long a connection's state stays "flow" after it was throttled.
const flowShown = 5 * time.Second

// flowState returns the connection's state and the cause of its last block.
func (c *conn) flowState() (state, by string) {
	held := c.flow.blockedAt.Load()
	by = "none"
	if held != 0 {
		by = "flow"
		if c.flow.blockedByAlarm.Load() {
			by = "resource"
		}
	}
	switch {
	case c.life.ending.Load():
		return "closing", by
	case c.lacksRoom():
		return "blocked", by
	case c.b.alarms.Active() != 0:
		if c.flow.blocked.Load() && by == "resource" {
			return "blocked", by
		}
		return "blocking", by
	case by == "flow" && c.b.clock()-held < flowShown.Milliseconds():
		return "flow", by
	}
	return "running", by
}

// noteBlocked records that the broker stops reading from the connection, because of an alarm or
// because its publishes come too fast.
func (c *conn) noteBlocked(alarm bool) {
	c.flow.blockedByAlarm.Store(alarm)
	c.flow.blockedAt.Store(c.b.clock())
}

// CloseConnection closes the named connection with 320 and the given reason, and does not wait for
// the client. It returns false if there is no such connection.
func (b *Broker) CloseConnection(name, reason string) bool {
	c := b.connection(name)
	if c == nil {
		return false
	}
	c.awaitLull()
	forceClose([]*conn{c}, amqp.ConnectionForced("%s", reason))
	return true
}

// CloseConnectionsOf closes all connections of a user as CloseConnection does, and returns their
// number.
func (b *Broker) CloseConnectionsOf(user, reason string) (n int) {
	conns := slices.DeleteFunc(b.connections(), func(c *conn) bool {
		s := c.session.Load()
		return s == nil || c.origin.relayed || s.user != user
	})
	forceClose(conns, amqp.ConnectionForced("%s", reason))
	return len(conns)
}

// tlsView describes a connection's TLS session, or returns nil if it has none.
func tlsView(nc net.Conn) *TLSView {
	tc, ok := nc.(socket.Encrypted)
	if !ok {
		return nil
	}
	return (*TLSView)(wire.DescribeTLS(tc.ConnectionState()))
}

// ChannelView is a snapshot of a channel (management-api §8.4).
type ChannelView struct {
	Name   string // "1.2.3.4:5 -> 6.7.8.9:5672 (1)"
	Number int
	Node   string
	Vhost  string
	User   string
	Conn   ConnectionID
	State  string // "running", "flow", "closing"

	ProvidedName string `json:",omitempty"` // of its connection, or else the client ID or container ID

	Confirm       bool // in confirm mode
	Transactional bool // in transaction mode

	Consumers           int
	Unacknowledged      int // deliveries that are not settled yet
	Unconfirmed         int // publishes that are not confirmed yet
	UncommittedMessages int // published in the open transaction
	UncommittedAcks     int // settled in the open transaction
	Prefetch            int // for new consumers; 0 means no limit
	GlobalPrefetch      int // shared by all consumers; 0 means no limit

	IdleSince time.Time // time of the last activity, or zero if it was recently active

	// Stats has Publish, Confirm, ReturnUnroutable, DropUnroutable, Deliver,
	// DeliverNoAck, Get, GetNoAck, GetEmpty, DeliverGet, Redeliver and Ack.
	Stats Counters
}

// channelName returns a channel's name in the management API.
func channelName(connection string, number uint16) string {
	return fmt.Sprintf("%s (%d)", connection, number)
}

// EachChannel calls f for every channel until f returns false. The channels of one connection come
// together and by number, in the order of EachConnection. The view is valid only during the call. No lock is
// held while f runs.
func (b *Broker) EachChannel(f func(*ChannelView) bool) {
	var v ChannelView
	for c := range b.stats.open.All {
		if !c.eachChannel(&v, f) {
			return
		}
	}
}

// ChannelsOf is EachChannel for one connection. It returns false if there is no such connection.
func (b *Broker) ChannelsOf(connection string, f func(*ChannelView) bool) bool {
	c := b.connection(connection)
	if c == nil {
		return false
	}
	c.eachChannel(new(ChannelView), f)
	return true
}

// Channel returns the channel with the given name.
func (b *Broker) Channel(name string) (v ChannelView, ok bool) {
	b.ChannelsOf(connectionOf(name), func(w *ChannelView) bool {
		if w.Name == name {
			v, ok = *w, true
		}
		return !ok
	})
	return v, ok
}

// eachChannel fills in v for each channel and calls f. It returns false if f did.
func (c *conn) eachChannel(v *ChannelView, f func(*ChannelView) bool) bool {
	s := c.session.Load()
	if s == nil || c.origin.relayed {
		return true
	}
	state, _ := c.flowState()
	c.out.Mu.Lock()
	open := slices.Clone(c.lists.channels[:c.lists.openChannels()])
	c.out.Mu.Unlock()
	slices.SortFunc(open, func(a, b *channel) int { return int(a.id) - int(b.id) })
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

// view fills in v.
func (ch *channel) view(v *ChannelView, s *session) {
	*v = ChannelView{
		Name: channelName(s.id.Name, ch.id), Number: int(ch.id), Node: ch.c.b.initial.NodeName,
		Vhost: s.vhost, User: s.user, Conn: s.id, State: "running", GlobalPrefetch: int(ch.limit.Load()),
		ProvidedName: cmp.Or(s.provided, s.client.ID, s.client.ContainerID),
	}
	ch.viewState.fill(v)
	o := &ch.c.out
	o.Mu.Lock()
	defer o.Mu.Unlock()
	ch.reportLocked(s.in)
	if ch.c.b.clock()-ch.activeAt >= idleAfter.Milliseconds() {
		v.IdleSince = time.UnixMilli(ch.activeAt)
	}
	v.Unacknowledged, v.Stats = ch.unacked.live, ch.countsLocked()
	v.Unconfirmed = ch.confirms.Unconfirmed()
}

// connectionOf returns the connection's part of a channel's name, or "".
func connectionOf(channel string) string { return channel[:max(strings.LastIndex(channel, " ("), 0)] }

// ConsumerView is a snapshot of a consumer (management-api §8.5). Arguments is shared and must not be
// changed.
type ConsumerView struct {
	Tag         string
	Vhost       string
	Queue       string
	Channel     string // channel name, or ""
	Number      int    // channel number
	Node        string // node of the client's connection, which may differ from the queue's
	User        string
	Conn        ConnectionID
	AckRequired bool
	Exclusive   bool
	Active      bool   // false if another consumer is the single active one
	Status      string // "up", "single_active", "waiting"
	Prefetch    int    // 0 means no limit
	Priority    int64  // x-priority
	Unacked     int    // deliveries that are not settled yet
	Arguments   amqp.Table
	Timeout     time.Duration // the consumer timeout in force; negative for none
	ReadsStream bool

	Rate      float64 `json:"-"` // messages per second that it settles, or gets without acknowledgement or from a stream
	HeldSince int64   `json:"-"` // unix ms of its oldest unsettled delivery, or 0
	Unscanned int     `json:"-"` // messages of the backlog that its selector has yet to test, roughly
}

// EachConsumer calls f for every consumer of a local queue, and every reader of a stream whose client is on
// this node, until f returns false. The view is valid only during the call. No lock is held while f runs.
func (b *Broker) EachConsumer(f func(*ConsumerView) bool) {
	var v ConsumerView
	for _, c := range b.connections() {
		if !c.eachConsumer(&v, nil, f) {
			return
		}
	}
}

// ConsumersOf is EachConsumer for the channel with the given name.
func (b *Broker) ConsumersOf(channel string, f func(*ConsumerView) bool) {
	for _, c := range b.actingFor(connectionOf(channel)) {
		if !c.eachConsumer(new(ConsumerView), &channel, f) {
			return
		}
	}
}

// actingFor returns the client's connection with the given name if it is on this node, and the relays that act for it here.
// Only a cluster has relays, and they are not listed by name.
func (b *Broker) actingFor(name string) []*conn {
	if b.Cluster() != nil {
		return slices.DeleteFunc(b.connections(), func(c *conn) bool {
			s := c.session.Load()
			return s == nil || s.id.Name != name
		})
	}
	if c := b.connection(name); c != nil {
		return []*conn{c}
	}
	return nil
}

// QueueConsumers lists the consumers of a local queue, oldest first. For a stream it lists those whose clients
// are on this node.
func (b *Broker) QueueConsumers(vhost, queue string) (list []ConsumerView) {
	if v := b.vhost(vhost); v != nil {
		if r := v.queue(queue); r != nil && r.stream != nil {
			return r.stream.consumers()
		}
	}
	if q := b.queue(vhost, queue); q != nil {
		return q.viewConsumers()
	}
	return nil
}

func (q *localQueue) viewConsumers() (list []ConsumerView) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.gone {
		return nil
	}
	for k := range q.core.EachConsumer {
		var v ConsumerView
		k.Owner.(*consumer).viewLocked(&v)
		list = append(list, v)
	}
	return list
}

// eachConsumer fills in v for each consumer, or only those of channel if that is not nil, and calls f.
// It returns false if f did.
func (c *conn) eachConsumer(v *ConsumerView, channel *string, f func(*ConsumerView) bool) bool {
	s := c.session.Load()
	if s == nil {
		return true
	}
	c.out.Mu.Lock()
	consumers := append([]*consumer(nil), c.lists.consumers...)
	c.out.Mu.Unlock()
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
	return c.eachStreamConsumer(func(k *StreamConsumerView) bool {
		return channel != nil && k.Channel != *channel || f(&k.ConsumerView)
	})
}

// viewLocked fills in v. REQUIRES the queue's mu.
func (k *consumer) viewLocked(v *ConsumerView) {
	q := k.queue
	*v = ConsumerView{
		Tag: k.Tag, Vhost: q.vhost.name, Queue: q.name, Number: int(k.ch.id), Node: k.ch.c.origin.node,
		AckRequired: !k.NoAck, Exclusive: k.Exclusive, Active: k.Active(), Status: "up",
		Prefetch: k.Prefetch, Priority: k.Priority, Unacked: k.Unacked(), Arguments: k.arguments,
		Timeout: k.timeout(),
	}
	now := q.b.clock()
	v.Rate, v.Unscanned = k.finished.Rate(now), q.unscanned(k)
	if v.Unacked > 0 {
		v.HeldSince = k.ch.heldSince(&k.source, now)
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

package broker

import (
	"maps"
	"sync"

	"amqpd/internal/broker/limits/connlimit"
	"amqpd/internal/protocol"
)

// ClientGauge identifies a sum over a node's open connections. Its value is an index into [ClientGauges].
type ClientGauge uint8

// The gauges. Those without a comment sum the fields of ChannelView and ConnectionView that they are named after.
const (
	GaugeUnacknowledged ClientGauge = iota
	GaugeUnconfirmed
	GaugeUncommittedMessages
	GaugeUncommittedAcks
	GaugePrefetch
	GaugeGlobalPrefetch
	GaugeSendPending
	GaugePublishers // channels that have published

	gaugeStreamConsumers // the number that EachStreamConsumer visits
	gaugeWithSessions    // the connections that EachSession visits
	gaugeConnections
	gaugeChannels
	gaugeSubscriptions
	gaugeStreamPublishers
	numGauges
)

// ClientGauges is a snapshot of the sums, indexed by [ClientGauge].
type ClientGauges [numGauges]int

// clientLedger accumulates ClientGauges from deltas.
type clientLedger struct {
	mu         sync.Mutex
	gauges     ClientGauges              // guarded by mu
	byProtocol map[string]int            // guarded by mu: open connections
	counts     map[string]ProtocolCounts // guarded by mu; by protocol too
}

// ProtocolCounts describes a node's clients of one protocol.
type ProtocolCounts = connlimit.ProtocolCounts

// ClientsByProtocol returns the counts of this node's clients as of the last call of Totals, by the names that
// ConnectionsByProtocol uses. What was published through the HTTP API is under "".
func (b *Broker) ClientsByProtocol() map[string]ProtocolCounts {
	b.stats.clients.mu.Lock()
	defer b.stats.clients.mu.Unlock()
	return maps.Clone(b.stats.clients.counts)
}

// countByProtocol adds a delta to the counts of the connection's protocol.
func (c *conn) countByProtocol(d ProtocolCounts) {
	if d == (ProtocolCounts{}) {
		return
	}
	name := ""
	if s := c.session.Load(); s != nil {
		name = s.client.Protocol
	}
	l := &c.b.stats.clients
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.counts == nil {
		l.counts = map[string]ProtocolCounts{}
	}
	sum := l.counts[name]
	sum.Add(&d)
	l.counts[name] = sum
}

// ClientGauges returns the current sums. Like Totals it visits no idle connection.
func (b *Broker) ClientGauges() ClientGauges {
	b.updateTotals()
	b.stats.clients.mu.Lock()
	defer b.stats.clients.mu.Unlock()
	return b.stats.clients.gauges
}

// ConnectionsByProtocol returns the number of this node's open connections for each protocol that has any,
// such as "MQTT 5-0".
func (b *Broker) ConnectionsByProtocol() map[string]int {
	b.updateTotals()
	b.stats.clients.mu.Lock()
	defer b.stats.clients.mu.Unlock()
	counts := maps.Collect(maps.All(b.stats.clients.byProtocol))
	maps.DeleteFunc(counts, func(_ string, n int) bool { return n == 0 })
	return counts
}

// move adds a connection's delta from was to now.
func (l *clientLedger) move(protocolName string, now, was *ClientGauges) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range now {
		l.gauges[i] += now[i] - was[i]
	}
	if l.byProtocol == nil {
		l.byProtocol = map[string]int{}
	}
	l.byProtocol[protocolName] += now[gaugeConnections] - was[gaugeConnections]
}

// touch notes that the connection's statistics may change: its reader has woken, or its output is being written.
func (c *conn) touch() { c.b.stats.active.Touch(&c.traffic.mark, c) }

// activeSince returns the connections that were touched since a cursor, which it advances. Those that are still at work
// stay due for the next visit.
func (s *stats) activeSince(cursor *uint64) (list []*conn) {
	list, *cursor = s.active.Since(*cursor, nil)
	for _, c := range list {
		if c.flow.busy.Load() || c.out.Size() > 0 {
			c.touch()
		}
	}
	return list
}

// VisitClients is EachConnection and EachChannel, in any order, for the connections that have been active since the call
// that returned cursor. With 0 it visits all.
func (b *Broker) VisitClients(cursor uint64, connection func(*ConnectionView), channel func(*ChannelView)) (next uint64) {
	var v ConnectionView
	var w ChannelView
	for _, c := range b.stats.activeSince(&cursor) {
		if c.view(&v) {
			connection(&v)
		}
		c.eachChannel(&w, func(w *ChannelView) bool {
			channel(w)
			return true
		})
	}
	return cursor
}

// connTraffic holds what a connection has already added to the ledgers. Guarded by out.Mu.
type connTraffic struct {
	received, sent, reads, writes uint64
	gauges                        ClientGauges
	publishers, consumers         int
}

// report adds the changes of the connection and its channels since the last call to the ledgers. It
// returns false for a relay, or a connection that has not been opened.
func (c *conn) report() bool {
	s := c.session.Load()
	if s == nil || c.origin.relayed {
		return false
	}
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	for _, ch := range c.lists.channels {
		ch.reportLocked(s.in)
	}
	now := connTraffic{
		received: uint64(c.traffic.received.Load()), sent: uint64(c.out.Written()), reads: c.traffic.reads.Load(), writes: c.out.Writes(), gauges: c.gauges(s),
	}
	now.publishers, now.consumers = c.roles(&now.gauges)
	was := c.traffic.reported
	c.traffic.reported = now
	d := Totals{
		Received: now.received - was.received, Sent: now.sent - was.sent,
		ReceivedPackets: now.reads - was.reads, SentPackets: now.writes - was.writes,
		Connections: now.gauges[gaugeConnections] - was.gauges[gaugeConnections],
		Channels:    now.gauges[gaugeChannels] - was.gauges[gaugeChannels],
	}
	if n := c.named; n != nil {
		d.Stats[DeliverNoAck], n.tap.reported = n.tap.delivered-n.tap.reported, n.tap.delivered
	}
	if now != was || d.Stats[DeliverNoAck] > 0 {
		s.in.ledger.add(&d)
		c.b.stats.ledger.add(&d)
		c.b.stats.clients.move(s.client.Protocol, &now.gauges, &was.gauges)
		c.countByProtocol(ProtocolCounts{
			Publishers: now.publishers - was.publishers, Consumers: now.consumers - was.consumers, Queueless: d.Stats[DeliverNoAck],
		})
	}
	return true
}

// roles returns how many publishers and consumers the connection counts as. As in RabbitMQ, an MQTT client is at most one
// of each, whatever its subscriptions. REQUIRES out.Mu.
func (c *conn) roles(g *ClientGauges) (publishers, consumers int) {
	if c.traffic.finished.Load() {
		return 0, 0
	}
	publishers, consumers = g[GaugePublishers]+g[gaugeStreamPublishers], g[gaugeSubscriptions]
	var v ChannelView
	for _, ch := range c.lists.channels[:c.lists.openChannels()] {
		ch.viewState.fill(&v)
		consumers += v.Consumers
	}
	if c.protocol == "mqtt" {
		return min(publishers, 1), oneIf(consumers > 0 || (c.named != nil && c.named.tap.keys.Load() > 0))
	}
	return publishers, consumers
}

// gauges returns the connection's part of the sums. REQUIRES out.Mu.
func (c *conn) gauges(s *session) (g ClientGauges) {
	if c.traffic.finished.Load() {
		return g
	}
	l := &c.lists
	g = ClientGauges{
		gaugeConnections: 1, gaugeChannels: l.openChannels(), GaugeSendPending: int(c.out.Size()),
		gaugeStreamPublishers: len(l.channels) - l.openChannels(), gaugeSubscriptions: l.subscriptions(),
		gaugeStreamConsumers: len(l.readers), gaugeWithSessions: oneIf(s.client.Sessions != nil),
	}
	var v ChannelView
	for _, ch := range l.channels[:l.openChannels()] {
		ch.viewState.fill(&v)
		g[GaugeUnacknowledged] += ch.unacked.live
		g[GaugeUnconfirmed] += ch.confirms.Unconfirmed()
		g[GaugeUncommittedMessages] += v.UncommittedMessages
		g[GaugeUncommittedAcks] += v.UncommittedAcks
		g[GaugePrefetch] += v.Prefetch
		g[GaugeGlobalPrefetch] += int(ch.limit.Load())
		g[GaugePublishers] += oneIf(ch.reported[Publish] > 0)
	}
	if g[GaugeUnconfirmed] > 0 { // some protocols write nothing for a confirm
		c.touch()
	}
	return g
}

// closeViews reports the final counts of the connection's channels and unlists them.
func (c *conn) closeViews() {
	c.out.Mu.Lock()
	defer c.out.Mu.Unlock()
	for _, ch := range c.lists.channels {
		ch.reportLocked(c.vhost)
	}
	c.lists.channels = nil
}

// channelCounters lists the counters that the ledgers take from channels. They take all others from
// queues.
var channelCounters = [...]Counter{Publish, Confirm, ReturnUnroutable, DropUnroutable}

// reportLocked adds the channel's changes since the last call to the ledgers. REQUIRES out.Mu.
func (ch *channel) reportLocked(v *vhost) {
	now := ch.countsLocked()
	if now == ch.reported {
		return
	}
	ch.activeAt = ch.c.b.clock()
	var d Totals
	for _, i := range channelCounters {
		d.Stats[i] = now[i] - ch.reported[i]
	}
	ch.reported = now
	confirm := ch.published.confirm.Load()
	d.PublishedConfirm = confirm - ch.reportedConfirm
	ch.reportedConfirm = confirm
	if ch.c.protocol == protocol.AMQP10 {
		d.AMQP10 = d.Publishes()
	}
	if d.Stats.Any() {
		v.ledger.add(&d)
		ch.c.b.stats.ledger.add(&d)
	}
	p := d.Publishes()
	ch.c.countByProtocol(ProtocolCounts{Published: p.All, InConfirmMode: p.InConfirmMode, Confirmed: p.Confirmed, Returned: p.Returned, Dropped: p.Dropped})
}

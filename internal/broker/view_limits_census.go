package broker

import (
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/api/limituse"
	"amqpd/internal/broker/stats/clientrate"
	"amqpd/internal/cluster/meta"
)

// A census is reused for censusRest for each object that it has visited, which is about a thousand times what the visit took.
const (
	censusRest    = 500 * time.Microsecond
	maxCensusRest = time.Minute
)

// fewChannels is the number of idle channels from which the census follows a connection, to find a leak.
const fewChannels = 10

// limitCache is what LimitUse keeps between calls.
type limitCache struct {
	ofHost           atomic.Pointer[func() []limituse.Use]
	mostIdle         atomic.Pointer[[]clientrate.Idle]
	mostIdleChannels atomic.Pointer[[]clientrate.Idle]

	mu           sync.Mutex // guards the rest
	staleAt      time.Time
	uses         []limituse.Use
	largest      map[limituse.Key]limituse.Holder
	idle         clientrate.IdleCensus
	idleChannels clientrate.IdleCensus
}

// complete adds the results of a census to uses.
func (lc *limitCache) complete(b *Broker, uses []limituse.Use) []limituse.Use {
	lc.mu.Lock()
	defer lc.mu.Unlock()
	if time.Now().After(lc.staleAt) {
		lc.renew(newCensus(b, uses))
	}
	for i := range uses {
		uses[i].Largest = lc.largest[uses[i].Key]
	}
	return append(uses, lc.uses...)
}

// renew takes a census. REQUIRES mu.
func (lc *limitCache) renew(cs *census) {
	for c := range cs.b.stats.open.All {
		cs.visit(c)
	}
	lc.uses = append(cs.quotas(), cs.fullest...)
	lc.largest = map[limituse.Key]limituse.Holder{}
	for key, tally := range cs.tallies {
		lc.largest[key] = tally.Largest()
	}
	cs.idle.Follow(lc.idle, cs.now)
	lc.idle = cs.idle
	lc.mostIdle.Store(new(cs.idle.Largest()))
	cs.idleChannels.Follow(lc.idleChannels, cs.now)
	lc.idleChannels = cs.idleChannels
	lc.mostIdleChannels.Store(new(cs.idleChannels.Largest()))
	lc.staleAt = time.Now().Add(min(time.Duration(cs.visited)*censusRest, maxCensusRest))
}

// census finds what takes a visit to every connection and definition: the fullest and the idle connections, who fills
// the limits that are near, and the use of the memory quotas.
type census struct {
	b            *Broker
	tallies      map[limituse.Key]limituse.Tally
	fullest      []limituse.Use
	visited      int
	idle         clientrate.IdleCensus
	idleChannels clientrate.IdleCensus
	now          int64 // Unix ms
}

func newCensus(b *Broker, uses []limituse.Use) *census {
	cs := &census{b: b, tallies: map[limituse.Key]limituse.Tally{}, idle: clientrate.IdleCensus{}, idleChannels: clientrate.IdleCensus{}, now: b.clock()}
	nodes := int64(max(len(b.node.Members()), 1))
	for _, u := range uses {
		if u.Summed { // if the sum is near, this holds on at least one node
			u.Used *= nodes
		}
		if u.Near() {
			cs.tallies[u.Key] = limituse.Tally{}
		}
	}
	return cs
}

func (cs *census) visit(c *conn) {
	s := c.session.Load()
	var consumers int
	var v ChannelView
	var activeAt, lastIdled int64
	var idleChannels int
	c.out.Mu.Lock()
	channels := c.lists.openChannels()
	for _, ch := range c.lists.channels[:channels] {
		ch.viewState.fill(&v)
		consumers = max(consumers, v.Consumers)
		activeAt = max(activeAt, ch.activeAt)
		if v.Consumers == 0 && cs.now-ch.activeAt >= clientrate.IdleAfter {
			idleChannels++
			lastIdled = max(lastIdled, ch.activeAt)
		}
	}
	c.out.Mu.Unlock()
	cs.visited += 1 + channels

	if idleChannels >= fewChannels && !c.origin.relayed {
		who := s.identity
		cs.idleChannels.Add(clientrate.Origin{Vhost: s.vhost, User: who.User, Host: who.Host, Connection: s.id.Name, Name: who.Name}, idleChannels, lastIdled)
	}
	// A device may be silent for long, and what a client of the stream protocol does shows in no channel.
	if consumers == 0 && s.client.ID == "" && c.protocol != "stream" && !c.origin.relayed && s.mechanism != localMechanism {
		cs.countIfIdle(s, c.since, activeAt)
	}
	if subscriber, is := c.codec.(interface{ Subscriptions() (used, most int) }); is {
		used, most := subscriber.Subscriptions()
		cs.compare(s, "mqtt-max-subscriptions", "subscriptions", used, int64(most))
	}
	if len(cs.tallies) > 0 {
		cs.tally(s, nodeLimit(cs.b, limituse.OpenFiles), 1)
		cs.tally(s, nodeLimit(cs.b, meta.MaxConnections), 1)
		cs.tally(s, nodeLimit(cs.b, meta.MaxChannels), channels)
		cs.tally(s, limituse.Key{Limit: meta.MaxConnections, Scope: limituse.Vhost, Name: s.vhost}, 1)
		cs.tally(s, limituse.Key{Limit: meta.MaxConnections, Scope: limituse.User, Name: s.user}, 1)
		cs.tally(s, limituse.Key{Limit: meta.MaxChannels, Scope: limituse.User, Name: s.user}, channels)
	}
	cs.compare(s, "max-consumers-per-channel", "consumers", consumers, int64(cs.b.options.Load().Caps.ConsumersPerChannel))
	if s.client.Sessions == nil {
		cs.compare(s, "channel-max", "channels", channels, int64(s.client.ChannelMax))
		return
	}
	sessions := s.client.Sessions()
	cs.compare(s, "amqp10-max-sessions", "sessions", len(sessions), int64(s.client.ChannelMax))
	for i := range sessions {
		links := len(sessions[i].Incoming) + len(sessions[i].Outgoing)
		cs.compare(s, "amqp10-max-links", "links", links, int64(sessions[i].HandleMax)+1)
		cs.visited += links
	}
}

// countIfIdle counts a connection without consumers, unless it has been active lately.
func (cs *census) countIfIdle(s *session, since time.Time, activeAt int64) {
	opened := cs.b.clock() - time.Since(since).Milliseconds()
	if cs.now-max(opened, activeAt) >= clientrate.IdleAfter {
		cs.idle.Add(clientrate.Origin{Vhost: s.vhost, User: s.user, Host: s.id.PeerHost}, 1, opened)
	}
}

// tally counts what a connection holds of a limit, if that is near.
func (cs *census) tally(s *session, key limituse.Key, n int) {
	t := cs.tallies[key]
	if t != nil && n > 0 {
		t.Add(s.holder(n))
	}
}

// compare keeps a connection's use of one of its own limits, if no other connection is as close to it.
func (cs *census) compare(s *session, name, unit string, used int, most int64) {
	if most <= 1 {
		return
	}
	key := limituse.Key{Limit: name, Scope: limituse.Connection, Node: cs.b.NodeName()}
	u := limituse.Use{Key: key, Unit: unit, Used: int64(used), Max: most, Largest: s.holder(used)}
	for i := range cs.fullest {
		old := &cs.fullest[i]
		if old.Limit != name {
			continue
		}
		if u.Used*old.Max > old.Used*u.Max {
			*old = u
		}
		return
	}
	cs.fullest = append(cs.fullest, u)
}

// holder describes the connection as the holder of n of something.
func (s *session) holder(n int) limituse.Holder {
	who := s.identity
	return limituse.Holder{User: who.User, Count: int64(n), Host: who.Host, FromHost: int64(n), Name: who.Name}
}

func (cs *census) quotas() (uses []limituse.Use) {
	counts := cs.b.state.View().Counts()
	cs.visited += counts.Queues + counts.Exchanges + counts.Bindings
	for kind, q := range cs.b.Quotas() {
		if q.Limit > 0 {
			uses = append(uses, limituse.Use{
				Key: nodeLimit(cs.b, quotaKind(kind).setting()), Unit: "bytes", Used: q.Used, Max: q.Limit,
				Margin: q.Limit / 3, // a client with a leak is refused the last quarter
			})
		}
	}
	return uses
}

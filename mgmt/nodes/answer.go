package nodes

import (
	"bufio"
	"encoding/gob"
	"encoding/json"
	"hash/maphash"
	"net"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/api/limituse"
	"amqpd/internal/broker"
	"amqpd/internal/cluster"
	"amqpd/internal/protocol/refusal"
)

// question asks a node for what has changed since the previous question on the connection.
type question struct{ Want Want }

// answer is a node's reply. Fields may be added but not renamed: gob matches them by name, which keeps
// nodes of two releases compatible.
type answer struct {
	Anew bool // the first answer on its connection; it replaces all earlier data

	Node      broker.NodeView
	Store     broker.StoreStats
	Churn     broker.Churn
	Totals    broker.Totals
	Limits    []limituse.Use
	Webhook   Webhook
	Signs     broker.Signs
	Listeners []broker.Listener
	Transfers exactly[[]broker.TransferView]
	Rates     ClientRates // only if Clients was wanted

	// These hold only what has changed.
	Queues           []queueState // deletions are not listed; the definitions show them
	Vhosts           []vhostTotals
	Exchanges        []broker.ExchangeSample
	Connections      []broker.ConnectionView
	Channels         []broker.ChannelView
	Consumers        []broker.ConsumerView
	Publishers       []broker.PublisherView
	StreamPublishers []broker.StreamPublisherView
	Subscriptions    []broker.StreamConsumerView
	Refusals         []refusal.Row
	Gone             gone
}

// gone lists the objects that no longer exist, by their names in a changeTracker.
type gone struct {
	Vhosts, Connections, Channels, Consumers, Publishers, StreamPublishers, Subscriptions, Refusals []string

	Exchanges []string // see exchangeName.encode
}

// queueState is the state of a queue that only its leader knows.
type queueState struct {
	ID uint64
	broker.QueueCounts
	Peaks broker.Peaks `json:",omitzero"`
	broker.QueueState
	Head uint64 // timestamp of the first message, in seconds; set only if heads was wanted
	Has  bool   // Head is valid

	Epoch uint32 // of the queue's placement

	round uint64 // when this node received it; see All.VisitQueues
}

type vhostTotals struct {
	Name string
	broker.Totals
}

// exactly encodes a value as JSON, because gob decodes a pointer to a zero value as nil.
type exactly[T any] struct{ value T }

// GobEncode implements gob.GobEncoder.
func (e exactly[T]) GobEncode() ([]byte, error) { return json.Marshal(e.value) }

// GobDecode implements gob.GobDecoder.
func (e *exactly[T]) GobDecode(b []byte) error { return json.Unmarshal(b, &e.value) }

// responder answers one peer, and remembers what it has sent.
type responder struct {
	b        *broker.Broker
	meter    Meter // may be nil
	seed     maphash.Seed
	answered bool
	want     Want
	cursor   uint64      // for Broker.VisitQueues
	behind   []queueName // queues whose first message is still to be read

	vhosts, connections, channels, consumers changeTracker
	exchanges, publishers, refusals          changeTracker
	streamPublishers, subscriptions          changeTracker
}

// queueName identifies a queue for a later lookup.
type queueName struct {
	id          uint64
	vhost, name string
}

// respond answers the questions on a connection.
func (a *All) respond(_ cluster.Peer, conn net.Conn) {
	t := &responder{b: a.own, seed: maphash.MakeSeed()}
	in, buffer := gob.NewDecoder(conn), bufio.NewWriter(conn)
	out := gob.NewEncoder(buffer)
	for {
		var q question
		if in.Decode(&q) != nil {
			return
		}
		t.meter, _ = a.meter.Load().(Meter)
		got := t.answer(q.Want)
		got.Webhook = a.ownWebhook()
		_ = conn.SetWriteDeadline(time.Now().Add(answerTimeout))
		if out.Encode(got) != nil || buffer.Flush() != nil {
			return
		}
	}
}

func (t *responder) answer(want Want) *answer {
	b := t.b
	a := &answer{
		Anew: !t.answered, Node: b.Node(), Store: b.Store(), Churn: b.Churn(), Totals: b.Totals(),
		Listeners: b.Listeners(), Transfers: exactly[[]broker.TransferView]{b.Transfers()},
	}
	t.answered = true
	for v := range b.Definitions().Vhosts() {
		sum, ok := b.VhostTotals(v.Name, false)
		if ok && t.vhosts.hashChanged(v.Name, maphash.Comparable(t.seed, sum)) {
			a.Vhosts = append(a.Vhosts, vhostTotals{v.Name, sum})
		}
	}
	a.Gone.Vhosts = t.vhosts.gone()
	a.Limits = limitsForPeers(b)
	a.Signs = b.Signs()
	b.VisitExchanges(func(x *broker.ExchangeSample) bool {
		if t.exchanges.changed(exchangeName{x.Vhost, x.Name}.encode(), &x.Stats) {
			a.Exchanges = append(a.Exchanges, *x)
		}
		return true
	})
	a.Gone.Exchanges = t.exchanges.gone()
	t.queues(a, want)
	t.clients(a, want)
	t.publishing(a, want)
	t.streaming(a, want)
	t.refusing(a)
	t.want = want
	return a
}

// queues adds the queues that have changed. If head timestamps are wanted, it reads as many as time
// allows and leaves the rest for later answers.
func (t *responder) queues(a *answer, want Want) {
	readHeads := want&heads != 0
	if readHeads && t.want&heads == 0 {
		t.cursor = 0
	}
	list := t.behind
	t.behind = nil
	t.cursor = t.b.VisitQueues(t.cursor, func(q *broker.QueueSample) bool {
		list = append(list, queueName{q.ID, q.Vhost, q.Name})
		return true
	})
	reader := t.b.Heads()
	a.Queues = make([]queueState, 0, len(list))
	for i := range list {
		v, ok := t.b.Queue(list[i].vhost, list[i].name)
		if !ok || v.ID != list[i].id {
			continue
		}
		s := queueState{ID: v.ID, QueueCounts: v.QueueCounts, Peaks: v.Peaks, QueueState: v.QueueState}
		if p, placed := t.b.Definitions().Placement(v.ID); placed {
			s.Epoch = p.Epoch
		}
		if readHeads {
			s.Head, s.Has = reader.Timestamp(v.Vhost, v.Name)
			if !s.Has && reader.Late() {
				t.behind = append(t.behind, list[i])
			}
		}
		a.Queues = append(a.Queues, s)
	}
}

// clients adds the connections, channels and consumers that have changed. They are tracked only while
// the peer wants them.
func (t *responder) clients(a *answer, want Want) {
	if want&Clients == 0 {
		t.connections, t.channels, t.consumers = changeTracker{}, changeTracker{}, changeTracker{}
		return
	}
	a.Rates = ClientRates{Known: t.meter != nil, Connections: map[string]Rates{}, Channels: map[string]Rates{}}
	t.b.EachConnection(func(v *broker.ConnectionView) bool {
		if t.meter != nil {
			addRates(a.Rates.Connections, v.Name, t.meter.ConnectionRates(v))
		}
		if t.connections.changed(v.Name, v) {
			a.Connections = append(a.Connections, *v)
		}
		return true
	})
	t.b.EachChannel(func(v *broker.ChannelView) bool {
		if t.meter != nil {
			addRates(a.Rates.Channels, v.Name, t.meter.ChannelRates(v))
		}
		if t.channels.changed(v.Name, v) {
			a.Channels = append(a.Channels, *v)
		}
		return true
	})
	t.b.EachConsumer(func(v *broker.ConsumerView) bool {
		if t.consumers.changed(consumerName(v), v) {
			a.Consumers = append(a.Consumers, *v)
		}
		return true
	})
	a.Gone.Connections, a.Gone.Channels, a.Gone.Consumers = t.connections.gone(), t.channels.gone(), t.consumers.gone()
}

// publishing is like clients, for publishers.
func (t *responder) publishing(a *answer, want Want) {
	if want&Publishers == 0 {
		t.publishers = changeTracker{}
		return
	}
	t.b.EachPublisher(func(v *broker.PublisherView) bool {
		if t.publishers.changed(v.Connection, v) {
			a.Publishers = append(a.Publishers, *v)
		}
		return true
	})
	a.Gone.Publishers = t.publishers.gone()
}

// streaming is like clients, for the publishers and subscriptions of the stream protocol.
func (t *responder) streaming(a *answer, want Want) {
	if want&Streams == 0 {
		t.streamPublishers, t.subscriptions = changeTracker{}, changeTracker{}
		return
	}
	for v := range t.b.EachStreamPublisher {
		if t.streamPublishers.changed(streamPublisherName(v), v) {
			a.StreamPublishers = append(a.StreamPublishers, *v)
		}
	}
	for v := range t.b.EachSubscription {
		if t.subscriptions.changed(subscriptionName(v), v) {
			a.Subscriptions = append(a.Subscriptions, *v)
		}
	}
	a.Gone.StreamPublishers, a.Gone.Subscriptions = t.streamPublishers.gone(), t.subscriptions.gone()
}

// consumerName is on the wire, so it cannot change for queues. A reader of a stream may have no channel,
// and those of a super stream's partitions share one tag.
func consumerName(v *broker.ConsumerView) string {
	if v.ReadsStream {
		return strings.Join([]string{v.Conn.Name, v.Channel, v.Tag, v.Queue}, "\x00")
	}
	return v.Channel + "\x00" + v.Tag
}

func subscriptionName(v *broker.StreamConsumerView) string { return consumerName(&v.ConsumerView) }

func streamPublisherName(v *broker.StreamPublisherView) string {
	return v.Conn.Name + "\x00" + strconv.Itoa(v.ID)
}

// changeTracker remembers a hash of each object of one kind that was sent to a peer.
type changeTracker struct {
	hash    maphash.Hash
	encoder *gob.Encoder // writes to hash
	sums    map[string]trackedSum
	round   uint64
}

type trackedSum struct{ sum, round uint64 }

// changed reports whether an object differs from what was last sent. view is a pointer to the object's
// view.
func (t *changeTracker) changed(name string, view any) bool {
	if t.encoder == nil {
		t.encoder = gob.NewEncoder(&t.hash)
		_ = t.encoder.Encode(view) // the first value is preceded by its type
	}
	t.hash.Reset()
	_ = t.encoder.Encode(view) // cannot fail: a hash accepts every write, and the types suit gob
	return t.hashChanged(name, t.hash.Sum64())
}

// hashChanged is changed for an object that can be hashed without encoding it.
func (t *changeTracker) hashChanged(name string, sum uint64) bool {
	if t.sums == nil {
		t.sums = map[string]trackedSum{}
	}
	before, known := t.sums[name]
	t.sums[name] = trackedSum{sum, t.round}
	return !known || before.sum != sum
}

// gone ends a round. It forgets and returns the names that were not passed to changed in it.
func (t *changeTracker) gone() (names []string) {
	for name, s := range t.sums {
		if s.round != t.round {
			names = append(names, name)
			delete(t.sums, name)
		}
	}
	t.round++
	return names
}

package nodes

import (
	"bufio"
	"encoding/gob"
	"encoding/json"
	"hash/maphash"
	"net"
	"time"

	"amqpd/broker"
	"amqpd/cluster"
)

// question asks a node for what has changed since the last one on the connection.
type question struct{ Want Want }

// answer is what a node says. New fields may be added: gob goes by their names, so nodes of
// two releases understand each other.
type answer struct {
	Anew bool // it is the first on its connection: what was said before does not count

	Node      broker.NodeView
	Store     broker.StoreStats
	Churn     broker.Churn
	Totals    broker.Totals
	Listeners []broker.Listener
	Transfers exactly[[]broker.TransferView]

	// These are what has changed, and by the names of told what is gone.
	Queues      []queueState // never gone: the definitions say so
	Vhosts      []vhostTotals
	Exchanges   []broker.ExchangeSample
	Connections []broker.ConnectionView
	Channels    []broker.ChannelView
	Consumers   []broker.ConsumerView
	Gone        gone
}

// gone are names of what is not there any more.
type gone struct{ Vhosts, Connections, Channels, Consumers []string }

// queueState is what only a queue's own node knows of it.
type queueState struct {
	ID uint64
	broker.QueueCounts
	broker.QueueState
	Head uint64 // timestamp of the first message, in seconds; where heads were wanted
	Has  bool   // there is one

	round uint64 // when this node heard of it; see All.VisitQueues
}

type vhostTotals struct {
	Name string
	broker.Totals
}

// exactly carries a value as JSON, because gob takes pointers to zeros for nil.
type exactly[T any] struct{ value T }

// GobEncode implements gob.GobEncoder.
func (e exactly[T]) GobEncode() ([]byte, error) { return json.Marshal(e.value) }

// GobDecode implements gob.GobDecoder.
func (e *exactly[T]) GobDecode(b []byte) error { return json.Unmarshal(b, &e.value) }

// teller answers one other node. It remembers what that knows.
type teller struct {
	b      *broker.Broker
	told   bool
	want   Want
	cursor uint64      // for Broker.VisitQueues
	behind []queueName // queues whose first messages are yet to be read

	vhosts, connections, channels, consumers told
	exchanges                                told
}

// queueName is enough to find a queue again.
type queueName struct {
	id          uint64
	vhost, name string
}

// tell answers the questions that come on a connection.
func (a *All) tell(_ cluster.Peer, conn net.Conn) {
	t := &teller{b: a.own}
	in, buffer := gob.NewDecoder(conn), bufio.NewWriter(conn)
	out := gob.NewEncoder(buffer)
	for {
		var q question
		if in.Decode(&q) != nil {
			return
		}
		got := t.answer(q.Want)
		_ = conn.SetWriteDeadline(time.Now().Add(answerPatience))
		if out.Encode(got) != nil || buffer.Flush() != nil {
			return
		}
	}
}

func (t *teller) answer(want Want) *answer {
	b := t.b
	a := &answer{
		Anew: !t.told, Node: b.Node(), Store: b.Store(), Churn: b.Churn(), Totals: b.Totals(),
		Listeners: b.Listeners(), Transfers: exactly[[]broker.TransferView]{b.Transfers()},
	}
	t.told = true
	for v := range b.Definitions().Vhosts() {
		if sum, ok := b.VhostTotals(v.Name, false); ok && t.vhosts.news(v.Name, &sum) {
			a.Vhosts = append(a.Vhosts, vhostTotals{v.Name, sum})
		}
	}
	a.Gone.Vhosts = t.vhosts.gone()
	b.VisitExchanges(func(x *broker.ExchangeSample) bool {
		if t.exchanges.news(x.Vhost+"\x00"+x.Name, &x.Stats) {
			a.Exchanges = append(a.Exchanges, *x)
		}
		return true
	})
	t.exchanges.gone()
	t.queues(a, want)
	t.clients(a, want)
	t.want = want
	return a
}

// queues names those that something has happened to. Where the timestamps of first messages
// are wanted, they are read as far as there is time, and the rest with the next answers.
func (t *teller) queues(a *answer, want Want) {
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
		s := queueState{ID: v.ID, QueueCounts: v.QueueCounts, QueueState: v.QueueState}
		if readHeads {
			s.Head, s.Has = reader.Timestamp(v.Vhost, v.Name)
			if !s.Has && reader.Late() {
				t.behind = append(t.behind, list[i])
			}
		}
		a.Queues = append(a.Queues, s)
	}
}

// clients names connections, channels and consumers that have changed. While nobody looks at
// them, nothing is remembered of them.
func (t *teller) clients(a *answer, want Want) {
	if want&Clients == 0 {
		t.connections, t.channels, t.consumers = told{}, told{}, told{}
		return
	}
	t.b.EachConnection(func(v *broker.ConnectionView) bool {
		if t.connections.news(v.Name, v) {
			a.Connections = append(a.Connections, *v)
		}
		return true
	})
	t.b.EachChannel(func(v *broker.ChannelView) bool {
		if t.channels.news(v.Name, v) {
			a.Channels = append(a.Channels, *v)
		}
		return true
	})
	t.b.EachConsumer(func(v *broker.ConsumerView) bool {
		if t.consumers.news(consumerName(v), v) {
			a.Consumers = append(a.Consumers, *v)
		}
		return true
	})
	a.Gone.Connections, a.Gone.Channels, a.Gone.Consumers = t.connections.gone(), t.channels.gone(), t.consumers.gone()
}

func consumerName(v *broker.ConsumerView) string { return v.Channel + "\x00" + v.Tag }

// told is what another node was told of the objects of one kind.
type told struct {
	hash    maphash.Hash
	encoder *gob.Encoder // writes to hash
	sums    map[string]toldSum
	round   uint64
}

type toldSum struct{ sum, round uint64 }

// news tells whether an object is not as it was told last. view is a pointer to what shows it.
func (t *told) news(name string, view any) bool {
	if t.sums == nil {
		t.sums = map[string]toldSum{}
		t.encoder = gob.NewEncoder(&t.hash)
		_ = t.encoder.Encode(view) // the first value comes with its type
	}
	t.hash.Reset()
	_ = t.encoder.Encode(view) // a hash takes everything, and the types are made for gob
	sum := t.hash.Sum64()
	before, known := t.sums[name]
	t.sums[name] = toldSum{sum, t.round}
	return !known || before.sum != sum
}

// gone ends a round: it forgets, and names, what news did not hear of in it.
func (t *told) gone() (names []string) {
	for name, s := range t.sums {
		if s.round != t.round {
			names = append(names, name)
			delete(t.sums, name)
		}
	}
	t.round++
	return names
}

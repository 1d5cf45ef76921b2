package broker

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker/peers/forwardwire"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster"
)

// A named producer that gets no confirms restarts on another node, asks for its last number, and continues from there. If
// its old messages arrived after that, its new ones would be dropped as repeats. So it ends when it may have a successor, by
// the rules of caller.go. Its messages then get brokenChain as their stamp, also those that wait in a forwarder. The leader
// refuses them, and the nack tells a client that is still there. Messages that have left their node cannot be changed,
// so a query of the last number waits for those.

// brokenChain is the stamp of a message whose predecessor no stream has.
const brokenChain = firstStamp - 1

// producerLife is the life of one channel's named producers. It is safe for concurrent use.
type producerLife struct {
	caller *Caller
	began  time.Time
	ended  atomic.Bool
}

// newProducerLife returns nil for an agent, whose publish is not held for later.
func newProducerLife(c *conn) *producerLife {
	if c.agent != nil {
		return nil
	}
	return &producerLife{caller: &c.caller, began: time.Now()}
}

// over reports whether the producers have ended. p may be nil.
func (p *producerLife) over() bool {
	return p != nil && (p.ended.Load() || p.caller.gone.Load() || p.caller.b.fencedSince(p.began))
}

// stamp returns the stamp that a message gets in place of the given one. p may be nil.
func (p *producerLife) stamp(stamp uint64) uint64 {
	if isNamed(stamp) && p.over() {
		return brokenChain
	}
	return stamp
}

// producerOver is producerLife.over for buffered messages that are about to be sent. A node that was cut off can reconnect
// before it learns of its fence, so the lack of a lease counts as one.
func (w ackRange) producerOver() bool {
	p := w.producer
	if p != nil && time.Since(w.acks.Since) >= lateAfter && (p.caller.b.node.Isolated() || !p.caller.present()) {
		p.ended.Store(true)
	}
	return p.over()
}

// breakEndedChains changes the stamps of the buffered messages whose producers have ended. REQUIRES mu, with no write in
// progress.
func (f *forwarder) breakEndedChains() {
	ended := slices.DeleteFunc(slices.Clone(f.waiting), func(w ackRange) bool { return !w.producerOver() })
	for _, c := range f.chunks {
		for number, one := range forwardwire.Messages(c.bytes) {
			for len(ended) > 0 && ended[0].to < number {
				ended = ended[1:]
			}
			if len(ended) == 0 {
				return
			}
			if ended[0].from > number {
				continue
			}
			for stamp := range slices.Chunk(forwardwire.Stamps(one), 8) {
				binary.BigEndian.PutUint64(stamp, ended[0].producer.stamp(binary.BigEndian.Uint64(stamp)))
			}
		}
	}
}

// producerLifeOf returns the producerLife of t.msgs[msg], or nil.
func (t *batch) producerLifeOf(msg int32) *producerLife {
	switch ch := t.msgs[msg].ch; {
	case ch != nil:
		return ch.producerLife
	case int(msg) < len(t.rerouted) && t.rerouted[msg].waiter != nil:
		return t.rerouted[msg].waiter.producer
	}
	return nil
}

// serviceEndProducer ends a node's disconnected producers of one name, before their successor gets its last number.
const serviceEndProducer = "end-producer"

// endProducerTimeout limits the wait for another node. A silent one has lost its lease by then, which ends its disconnected producers too.
const endProducerTimeout = 2500 * time.Millisecond

type endProducerRequest struct {
	Stream uint64
	Name   string
	Leader string // node ID
}

// endProducerAnswer names the last message that a node has forwarded to the leader.
type endProducerAnswer struct {
	From peer.Process
	Last uint64
}

// awaitPredecessors ends the disconnected producers of a name on all nodes, and waits for the messages that are on their
// way to this node, the stream's leader.
func (b *Broker) awaitPredecessors(ctx context.Context, stream uint64, name string) {
	request := endProducerRequest{Stream: stream, Name: name, Leader: b.node.ID()}
	b.endProducer(request)
	ctx, cancel := context.WithTimeout(ctx, endProducerTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for n := range b.state.View().Nodes() {
		if !n.Alive || n.Witness || n.ID == b.node.ID() || b.node.Single() {
			continue
		}
		asking.Go(func() {
			a, err := peer.AskWhileUp[endProducerAnswer](b.node, n.ID, serviceEndProducer, endProducerTimeout, request)
			if err == nil {
				b.peers.arrivals.Await(cluster.Peer{ID: a.From.Node, Process: a.From.Process}, a.Last, ctx.Done())
			}
		})
	}
	go func() {
		asking.Wait()
		cancel()
	}()
	<-ctx.Done()
}

// endProducer serves serviceEndProducer.
func (b *Broker) endProducer(request endProducerRequest) endProducerAnswer {
	if r := b.queueByID(request.Stream); r != nil && r.stream != nil {
		r.stream.mu.Lock()
		for p := range r.stream.publishers {
			if life := p.ch.producerLife; life != nil && p.name == request.Name && !life.caller.present() {
				life.ended.Store(true)
			}
		}
		r.stream.mu.Unlock()
	}
	if request.Leader == b.node.ID() {
		return endProducerAnswer{}
	}
	f := b.peers.forwarders.to(request.Leader)
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.latest() <= f.acked { // the leader may have restarted since
		return endProducerAnswer{From: b.node.Self()}
	}
	return endProducerAnswer{From: b.node.Self(), Last: f.latest()}
}

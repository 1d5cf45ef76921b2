package broker

import (
	"context"
	"net"
	"sync"
	"time"

	"amqpd/cluster"
	"amqpd/exchange"
)

// linkServer is the linkHandler of the node that serves a clientLink. To its publishers, all taps of the other
// node are one.
type linkServer struct {
	b     *Broker
	node  string // ID of the other node
	link  *clientLink
	tap   tap
	keys  map[exchange.TapKey]struct{}
	alive time.Time // see finish

	ctx     context.Context // ends with the link
	answers sync.WaitGroup
}

// serve serves a link that another node has dialled.
func (s *clientPeers) serve(from cluster.Peer, nc net.Conn) {
	b := s.b
	defer b.node.Replace(serviceClients, from, nc)()
	ctx, cancel := context.WithCancel(b.node.Context())
	l := newClientLink(nc)
	h := &linkServer{b: b, node: from.ID, link: l, tap: tap{out: &l.out, link: l}, keys: map[exchange.TapKey]struct{}{}, ctx: ctx}
	h.tap.Owner = &h.tap
	s.mu.Lock()
	if s.served == nil {
		s.served = map[*clientLink]struct{}{}
	}
	s.served[l] = struct{}{}
	if p := s.to[from.ID]; p != nil && p.link == nil { // it is back, and may have clients from now on
		p.silent = false
		p.kick()
	}
	s.mu.Unlock()

	_ = l.serve(h) // the other node logs it

	cancel()
	h.answers.Wait()
	for k := range h.keys {
		b.removeTap(&h.tap, k)
	}
	s.mu.Lock()
	delete(s.served, l)
	s.mu.Unlock()
}

// syncServed returns the channels that are closed when the other nodes' taps have what was published so far.
func (s *clientPeers) syncServed() (arrived []<-chan struct{}) {
	var links []*clientLink
	s.mu.Lock()
	for l := range s.served {
		if done := l.sync(); done != nil {
			arrived, links = append(arrived, done), append(links, l)
		}
	}
	s.mu.Unlock()
	for _, l := range links {
		l.out.Flush()
	}
	return arrived
}

func (h *linkServer) handle(kind linkFrame, number uint64, fields [][]byte) bool {
	switch {
	case (kind == linkClaim || kind == linkHeld) && len(fields) == 2:
		older := h.b.clientIDs.before(clientID{string(fields[0]), string(fields[1])}, claimStamp{number, h.node})
		if kind == linkHeld {
			evict(older, 0)
		} else {
			h.answer(number, evict(older, claimTimeout))
		}
	case (kind == linkListen || kind == linkUnlisten) && len(fields) == 3:
		k := exchange.TapKey{Vhost: string(fields[0]), Exchange: string(fields[1]), Key: string(fields[2])}
		if _, has := h.keys[k]; kind == linkListen && !has {
			h.keys[k] = struct{}{}
			h.b.addTap(&h.tap, k)
		} else if kind == linkUnlisten && has {
			delete(h.keys, k)
			h.b.removeTap(&h.tap, k)
		}
	default:
		return false
	}
	return true
}

// answer answers a claim once the connections that it has closed have ended.
func (h *linkServer) answer(claim uint64, ended []<-chan struct{}) {
	if len(ended) == 0 {
		h.link.send(linkAnswer, claim)
		return
	}
	h.answers.Go(func() {
		awaitClosed(h.ctx, ended)
		h.link.send(linkAnswer, claim)
		h.link.out.Flush()
	})
}

// finish shows the other node that this one is alive while its pings wait behind a million keys.
func (h *linkServer) finish(int) {
	if now := time.Now(); now.Sub(h.alive) >= linkPingInterval {
		h.alive = now
		h.link.send(linkPong, 0)
	}
}

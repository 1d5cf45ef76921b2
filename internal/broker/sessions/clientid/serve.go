package clientid

import (
	"context"
	"net"
	"sync"
	"time"

	"amqpd/exchange"
	"amqpd/internal/cluster"
)

// linkServer is the linkHandler of the node that serves a Conn. To its publishers, all taps of the other
// node are one.
type linkServer struct {
	ids   *clientIDs
	node  string // ID of the other node
	link  *Conn
	tap   func(k exchange.TapKey, on bool)
	keys  map[exchange.TapKey]struct{}
	alive time.Time // see finish

	ctx     context.Context // ends with the link
	answers sync.WaitGroup
}

// serveLink serves a link that another node has dialled.
func (s *Registry) serveLink(from cluster.Peer, nc net.Conn) {
	defer s.node.Replace(serviceClients, from, nc)()
	ctx, cancel := context.WithCancel(s.node.Context())
	l := newConn(nc)
	h := &linkServer{ids: &s.ids, node: from.ID, link: l, tap: s.host.Tap(l), keys: map[exchange.TapKey]struct{}{}, ctx: ctx}
	s.mu.Lock()
	if s.served == nil {
		s.served = map[*Conn]struct{}{}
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
		h.tap(k, false)
	}
	s.mu.Lock()
	delete(s.served, l)
	s.mu.Unlock()
}

// SyncServed returns the channels that are closed when the other nodes' taps have what was published so far.
func (s *Registry) SyncServed() (arrived []<-chan struct{}) {
	var links []*Conn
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
		older := h.ids.before(clientID{string(fields[0]), string(fields[1])}, claimStamp{number, h.node})
		if kind == linkHeld {
			evict(older, 0)
		} else {
			h.answer(number, evict(older, Timeout))
		}
	case (kind == linkListen || kind == linkUnlisten) && len(fields) == 3:
		k := exchange.TapKey{Vhost: string(fields[0]), Exchange: string(fields[1]), Key: string(fields[2])}
		if _, has := h.keys[k]; kind == linkListen && !has {
			h.keys[k] = struct{}{}
			h.tap(k, true)
		} else if kind == linkUnlisten && has {
			delete(h.keys, k)
			h.tap(k, false)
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
		Await(h.ctx, ended)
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

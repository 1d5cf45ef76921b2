package clientid

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"
	"time"

	"amqpd/exchange"
	"amqpd/internal/broker/peers/peer"
)

const (
	// linkPause and linkPauseDown are the pauses between two dials to a node that is up, and to one that is down.
	linkPause     = 50 * time.Millisecond
	linkPauseDown = time.Second
	// linkQuickFailure is the longest failed dial after which clients still wait for the next one.
	linkQuickFailure = 200 * time.Millisecond
)

// clientPeer is another node, as the one that dials it sees it. Guarded by Registry.mu.
type clientPeer struct {
	node string
	wake chan struct{} // capacity 1: makes its goroutine dial or flush
	link *Conn         // nil between two links
	// silent means that the node has let a link or a dial time out. No client waits for it until it answers.
	silent bool
	claims map[uint64]chan struct{} // unanswered, by time
	dialed chan struct{}            // for those who wait for the next link to have all keys, or nil
}

func (p *clientPeer) kick() {
	select {
	case p.wake <- struct{}{}:
	default:
	}
}

// Follow starts dialling new members, and those that have come back.
func (s *Registry) Follow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.to != nil {
		s.dialAll()
	}
}

// dialAll makes sure that every other node is being dialled. REQUIRES mu.
func (s *Registry) dialAll() {
	for n := range s.node.View().Nodes() {
		if p := s.to[n.ID]; p != nil {
			p.kick()
		} else if n.ID != s.node.ID() && s.node.Context().Err() == nil {
			p = &clientPeer{node: n.ID, wake: make(chan struct{}, 1), claims: map[uint64]chan struct{}{}}
			s.to[n.ID] = p
			s.work.Go(func() { s.run(p) })
		}
	}
}

// awaited reports whether clients wait for p. They do for a node without a link if it is up, because it may
// have just started and the dial is quick. REQUIRES mu.
func (s *Registry) awaited(p *clientPeer) bool {
	return !p.silent && (p.link != nil || peer.IsUp(s.node.View(), p.node))
}

// Answers reports whether a node is worth waiting for.
func (s *Registry) Answers(node string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.to[node]
	return p != nil && p.link != nil && !p.silent
}

// announce sends a claim to all nodes, and returns the channels that their answers close.
func (s *Registry) announce(k *Claim) (answers []<-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.to == nil && !s.node.Single() {
		s.to = map[string]*clientPeer{}
		s.dialAll()
	}
	for _, p := range s.to {
		if p.link != nil {
			p.link.send(linkClaim, k.stamp.time, k.id.vhost, k.id.id)
			p.kick()
		}
		if s.awaited(p) {
			done := make(chan struct{})
			p.claims[k.stamp.time], answers = done, append(answers, done)
			p.kick()
		}
	}
	return answers
}

// Listen counts a local tap's key. It leaves the write to SyncKeys, so that the keys of one request share it.
func (s *Registry) Listen(k exchange.TapKey) {
	if s.node.Single() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keys == nil {
		s.keys = map[exchange.TapKey]int{}
	}
	s.keys[k]++
	for _, p := range s.to {
		if p.link != nil && s.keys[k] == 1 {
			p.link.sendKey(linkListen, k)
		}
	}
}

// SyncKeys returns the channels that are closed when the other nodes have all keys so far.
func (s *Registry) SyncKeys() (arrived []<-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.to {
		var done <-chan struct{}
		if p.link != nil {
			done = p.link.sync()
		} else if s.awaited(p) {
			if p.dialed == nil {
				p.dialed = make(chan struct{})
			}
			done = p.dialed
		}
		if done == nil {
			continue
		}
		p.kick()
		if !p.silent {
			arrived = append(arrived, done)
		}
	}
	return arrived
}

// Unlisten undoes Listen.
func (s *Registry) Unlisten(k exchange.TapKey) {
	if s.node.Single() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys[k]--
	if s.keys[k] > 0 {
		return
	}
	delete(s.keys, k)
	for _, p := range s.to {
		if p.link != nil {
			p.link.sendKey(linkUnlisten, k)
			p.kick()
		}
	}
}

// run keeps a link to p for as long as that is a member.
func (s *Registry) run(p *clientPeer) {
	for s.node.Context().Err() == nil {
		began := time.Now()
		heard, err := s.connect(p)
		silent := errors.Is(err, os.ErrDeadlineExceeded) || !heard && time.Since(began) > linkQuickFailure
		if heard && s.node.Context().Err() == nil {
			s.node.Log().Info("lost the link for client IDs and subscribers without a queue", slog.String("node", s.node.NameOf(p.node)), slog.Any("error", err))
		}
		if !s.unlink(p, heard && !silent, silent) {
			return
		}
		pause := linkPause
		if !peer.IsUp(s.node.View(), p.node) {
			pause = linkPauseDown
		}
		select {
		case <-time.After(pause):
		case <-p.wake:
		case <-s.node.Context().Done():
		}
	}
}

// unlink notes the end of a link or a failed dial. Unless the next link is worth a try, it ends the waits for
// p. It returns false if p is no member any more.
func (s *Registry) unlink(p *clientPeer, retry, silent bool) (member bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// Dials over a broken link may also fail quickly, which is no answer.
	p.link, p.silent = nil, silent || p.silent && peer.IsUp(s.node.View(), p.node)
	if _, member = s.node.View().Node(p.node); !member {
		delete(s.to, p.node)
	} else if retry {
		p.kick()
		return true
	}
	for _, done := range p.claims {
		close(done)
	}
	clear(p.claims)
	if p.dialed != nil {
		close(p.dialed)
		p.dialed = nil
	}
	return member
}

// connect dials p and serves the link until it ends. heard means that p has answered on it.
func (s *Registry) connect(p *clientPeer) (heard bool, err error) {
	ctx, cancel := context.WithTimeout(s.node.Context(), Timeout)
	nc, err := s.node.Dial(ctx, p.node, serviceClients)
	cancel()
	if err != nil {
		return false, err
	}
	defer context.AfterFunc(s.node.Context(), func() { _ = nc.Close() })()
	l := newConn(nc)
	s.begin(p, l)
	in := &linkDialer{s: s, p: p, sink: s.host.Sink()}
	defer in.sink.Close()
	ended := make(chan error, 1)
	go func() { ended <- l.serve(in) }()
	pings := time.NewTicker(linkPingInterval)
	defer pings.Stop()
	for {
		l.out.Flush() // here and not by the clients, so that all who come meanwhile share a write
		select {
		case <-p.wake:
		case <-pings.C:
			l.send(linkPing, 0)
		case err := <-ended:
			return in.heard, err
		}
	}
}

// begin makes l the link to p, and writes all of this node's keys and claims to it.
func (s *Registry) begin(p *clientPeer, l *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range s.keys {
		l.sendKey(linkListen, k)
	}
	unanswered := p.claims
	p.claims = map[uint64]chan struct{}{}
	for _, k := range s.ids.all() {
		kind, done := linkClaim, unanswered[k.stamp.time]
		if k.granted.Load() {
			kind = linkHeld
		} else if done != nil {
			p.claims[k.stamp.time] = done
			delete(unanswered, k.stamp.time)
		}
		l.send(kind, k.stamp.time, k.id.vhost, k.id.id)
	}
	for _, done := range unanswered { // no one waits for these any more
		close(done)
	}
	if p.dialed == nil {
		p.dialed = make(chan struct{})
	}
	l.out.Mu.Lock()
	l.ping(p.dialed)
	l.out.Mu.Unlock()
	p.link, p.dialed = l, nil
}

// linkDialer is the linkHandler of the dialling node.
type linkDialer struct {
	s      *Registry
	p      *clientPeer
	sink   Sink
	routed bool // the sink has a route
	heard  bool
}

func (d *linkDialer) handle(kind linkFrame, number uint64, fields [][]byte) bool {
	switch {
	case kind == linkMessage && d.routed && validLinkMessage(fields):
		d.sink.Add(fields[0], fields[1], fields[2])
	case kind == linkRoute && number < uint64(len(fields)):
		route := Route{Vhost: string(fields[0])}
		for _, name := range fields[1 : 1+number] {
			route.Exchanges = append(route.Exchanges, string(name))
		}
		for _, key := range fields[1+number:] {
			route.Keys = append(route.Keys, slices.Clone(key))
		}
		d.sink.SetRoute(route)
		d.routed = true
	case kind == linkAnswer:
		d.finish(0) // the previous holder's will is older than anything that the new one publishes
		d.s.mu.Lock()
		defer d.s.mu.Unlock()
		if done := d.p.claims[number]; done != nil {
			close(done)
			delete(d.p.claims, number)
		}
	default:
		return false
	}
	return true
}

func (d *linkDialer) finish(read int) {
	if !d.heard {
		d.s.mu.Lock()
		d.heard, d.p.silent = true, false
		d.s.mu.Unlock()
	}
	d.sink.Flush(read)
}

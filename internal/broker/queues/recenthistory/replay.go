package recenthistory

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"sync"
	"time"

	"amqpd/exchange"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/message"
	"amqpd/store"
)

// Service returns a node's history of an exchange.
const Service = "history"

const (
	// Timeout limits the request for one part of a history, to a node that stays up.
	Timeout = 10 * time.Second
	// RetryTimeout takes its place after a failure, so that such a node does not slow every bind.
	RetryTimeout = time.Second

	// The limits of a Part.
	partMessages = 512
	partBytes    = 1 << 20
)

// Request asks a node for its history of an exchange.
type Request struct {
	Vhost, Exchange string
	Bindings        []bindingName // new bindings; asks for the messages that came before any of them
	From, To        uint64        // or asks for the numbers in [From, To)
}

// Part is the reply to a Request.
type Part struct {
	Past     []uint64 // for each binding, the number of messages that came before it
	Messages []pastMessage
	Next     uint64 // From for the next request, or 0 after the last part
}

// pastMessage is a history entry as it is sent between nodes.
type pastMessage struct {
	Number uint64
	At     int64 // see entry.at
	Octets []byte
}

// Local returns as much of the requested history as fits into one reply.
func (s *Set) Local(w Request) (part Part) {
	part.Past = s.pastBindings(w.Exchange, w.Bindings)
	to := w.To
	for _, past := range part.Past {
		to = max(to, past)
	}
	messages := s.between(w.Exchange, w.From, to, partMessages)
	defer s.Store.ReleaseAll(positions(messages))
	reader := s.Store.NewReader()
	defer reader.Done()
	size := 0
	for i := range messages {
		if size >= partBytes {
			break
		}
		m := &messages[i]
		part.Next = m.number + 1
		if payload, ok := s.read(reader, w.Exchange, m.pos); ok {
			size += len(payload)
			part.Messages = append(part.Messages, pastMessage{m.number, m.at, payload})
		}
	}
	if part.Next >= to {
		part.Next = 0
	}
	return part
}

// pastBindings returns, for each binding, the number of local messages that came before it.
func (s *Set) pastBindings(source string, bindings []bindingName) []uint64 {
	list := make([]uint64, len(bindings))
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.histories[source]; h != nil {
		for i, name := range bindings {
			list[i] = h.bound[name]
		}
	}
	return list
}

// read returns a copy of a message in a history, or logs why it cannot be read.
func (s *Set) read(r *store.Reader, source string, pos store.Pos) (payload []byte, ok bool) {
	payload, err := r.ReadRetrying(pos)
	if err != nil {
		s.Host.Unreadable(err, slog.String("vhost", s.Vhost), slog.String("history", source), slog.Any("position", pos))
		return nil, false
	}
	return slices.Clone(payload), true
}

func positions(messages []numbered) []store.Pos {
	list := make([]store.Pos, len(messages))
	for i := range messages {
		list[i] = messages[i].pos
	}
	return list
}

// nodeHistory is one node's history of an exchange. Its messages are in the local store, with one
// reference each.
type nodeHistory struct {
	past     []uint64 // see Part.Past
	messages []numbered
}

// fetchAll gets an exchange's history from all other live nodes. It skips a node that does not
// reply.
func (s *Set) fetchAll(w Request) (all []nodeHistory) {
	if !s.Host.Clustered() {
		return nil
	}
	var asking sync.WaitGroup
	var mu sync.Mutex
	for n := range s.Node.View().Nodes() {
		if n.ID == s.Node.ID() || !n.Alive || n.Witness {
			continue
		}
		asking.Go(func() {
			r, err := s.fetch(n, w)
			if err != nil {
				s.Store.ReleaseAll(positions(r.messages))
				if s.Failures[n.Number].Swap(n.Process) != n.Process && s.Node.Context().Err() == nil {
					s.Node.Log().Warn("could not fetch an exchange's history from a node: new bindings get only the other nodes' messages",
						slog.String("vhost", w.Vhost), slog.String("exchange", w.Exchange), slog.String("node", n.Name), slog.Any("error", err))
				}
				return
			}
			s.Failures[n.Number].Store(0)
			mu.Lock()
			defer mu.Unlock()
			all = append(all, r)
		})
	}
	asking.Wait()
	return all
}

// fetch gets the history from one node. On an error it also returns the messages received so
// far, for the caller to release.
func (s *Set) fetch(n *meta.Node, w Request) (r nodeHistory, err error) {
	timeout := Timeout
	if s.Failures[n.Number].Load() == n.Process {
		timeout = RetryTimeout
	}
	for ; ; timeout = Timeout {
		part, err := peer.AskWhileUp[Part](s.Node, n.ID, Service, timeout, w)
		if err != nil {
			return r, err
		}
		if r.past == nil {
			if r.past = part.Past; len(r.past) != len(w.Bindings) {
				return nodeHistory{}, nil // the node no longer has the virtual host
			}
			w.Bindings, w.To = nil, slices.Max(r.past)
		}
		for _, m := range part.Messages {
			if message.Valid(m.Octets) {
				r.messages = append(r.messages, numbered{entry{pos: s.Store.PutTransient(m.Octets, nil, nil), at: m.At}, m.Number})
			}
		}
		if !s.Store.Full() { // on a full disk nothing can spill, so waiting would not end
			s.Store.Throttle()
		}
		if part.Next <= w.From {
			return r, nil
		}
		w.From = part.Next
	}
}

// Replay publishes an exchange's history to each of its new bindings, oldest first. No lock may be
// held.
func (s *Set) Replay(reader *store.Reader, bound []NewBinding, publish func(d *meta.Binding, payload []byte)) {
	x, there := s.Router.Exchange(bound[0].Source)
	if !there {
		return
	}
	wanted := Request{Vhost: s.Vhost, Exchange: x.Name}
	var here nodeHistory
	for _, d := range bound {
		here.past = append(here.past, d.Past)
		wanted.Bindings = append(wanted.Bindings, nameOf(d.Binding))
	}
	here.messages = s.between(x.Name, 0, slices.Max(here.past), math.MaxInt)
	type candidate struct {
		numbered
		past []uint64 // nodeHistory.past of the node that it came from
	}
	var all []candidate
	var held []store.Pos
	for _, r := range append(s.fetchAll(wanted), here) {
		held = append(held, positions(r.messages)...)
		for _, m := range r.messages {
			all = append(all, candidate{m, r.past})
		}
	}
	defer s.Store.ReleaseAll(held)
	slices.SortStableFunc(all, func(x, y candidate) int { return cmp.Compare(x.at, y.at) })
	most := exchange.HistoryLength(x.Arguments)
	for i, d := range bound {
		var latest []store.Pos
		for k := len(all) - 1; k >= 0 && len(latest) < most; k-- {
			if all[k].number < all[k].past[i] {
				latest = append(latest, all[k].pos)
			}
		}
		for _, pos := range slices.Backward(latest) {
			if payload, ok := s.read(reader, x.Name, pos); ok {
				publish(d.Binding, payload)
			}
		}
	}
}

package bin

import "amqpd/internal/api"

// Share is one node's share of a removal, for a list.
type Share struct {
	// Record is that of the removal's first part, or of the virtual host. It has the edits of all parts, but no Definitions.
	Record
	Messages, Bytes int64
	Last            int64 // the time of its newest messages
	Until           int64 // when the node drops it at the latest
	Incomplete      bool  // a failure has interrupted the removal, or may have kept some messages from reaching the history
	NotKept         int64 // the messages that it lacks for want of room

	// These two are only for a history.
	Fates         map[string]int64
	CompleteSince int64 // it lacks no message for want of room that has left after this time

	// Declares has the definitions of all parts. Only a query for one ID returns them.
	Declares [][]byte
	// Streams names the streams whose replicas the node keeps. Only a query for one ID returns them.
	Streams []string
}

// A Scope narrows a list of removals. The zero value allows all.
type Scope struct {
	Vhost, Name string // the name is that of a queue or exchange
	// Within allows only the removals that have got messages in the last so many milliseconds.
	Within int64
	// Unnamed allows only the removals without a name.
	Unnamed bool
}

func (s Scope) contains(x *removal, now int64) bool {
	r := &x.parts[0].Record
	hasName := s.Name == r.Name && !r.InVhost                 // the removal of a virtual host has no name of its own
	mayBeAnywhere := r.Reason == api.Changed && r.Vhost == "" // the asking node looks at its edits
	return (s.Within == 0 || x.last >= now-s.Within) && (s.Name == "" || hasName) && (s.Vhost == "" || s.Vhost == r.Vhost || mayBeAnywhere)
}

// A Query asks for the removal with an ID, including its definitions. Without an ID, it asks for the removals in a scope.
type Query struct {
	ID    string
	Scope Scope
	// Histories includes the histories. A node of the last release does not set it, and could not check the rights to one.
	Histories bool
	// OmitsChanges leaves out the changes of definitions, which are otherwise listed together with the histories.
	OmitsChanges bool
	// Since has, for some virtual hosts, the time up to which the messages of their histories are hidden from the user.
	Since map[string]int64
}

// List returns this node's shares of the removals that a query asks for.
func (b *Bin) List(q Query) (list []Share) {
	now := b.host.Now()
	b.mu.Lock()
	defer b.mu.Unlock()
	candidates := b.removals
	switch {
	case q.ID != "" && b.removals[q.ID] == nil:
		return nil
	case q.ID != "":
		candidates = map[string]*removal{q.ID: b.removals[q.ID]}
	case q.Scope.Name != "" || q.Scope.Unnamed:
		candidates = b.named[q.Scope.Name]
	}
	for _, x := range candidates {
		first := x.parts[0]
		isChange := first.Reason == api.Changed
		if !q.Scope.contains(x, now) || ((first.isHistory() || isChange) && !q.Histories) || (isChange && q.OmitsChanges) {
			continue
		}
		s := b.share(x)
		if first.isHistory() {
			s.describeHistory(first, max(q.Since[first.Vhost], now-b.bounds.Time))
		}
		if q.ID != "" {
			s.describeParts(x)
		}
		isFound := q.ID != "" && !first.isHistory()
		if isFound || s.Messages+s.NotKept > 0 || s.hasDefinitions() || s.InVhost || first.files != nil || isChange {
			list = append(list, s)
		}
	}
	return list
}

// share describes a removal. REQUIRES mu.
func (b *Bin) share(x *removal) Share {
	first := x.parts[0]
	s := Share{Record: first.Record, Messages: x.used.messages, Bytes: x.used.bodies, Last: x.last, Until: x.last + b.bounds.Time}
	s.Definitions, s.Permissions, s.NotKept = nil, nil, first.cut.value
	if s.InVhost {
		s.Kind, s.Name, s.Queues = api.RemovedVhost, "", nil
	}
	for _, p := range x.parts {
		for _, e := range p.edits {
			e.At = p.At
			s.Edits = append(s.Edits, e)
		}
		for _, f := range p.fills {
			missing := max(f.expected.Messages-f.added, 0)
			if f.isOpen {
				s.Messages += missing
			}
			s.Incomplete = s.Incomplete || (!f.isOpen && missing > 0)
		}
	}
	return s
}

// describeHistory completes the share of a history, as far as it is newer than a time. REQUIRES Bin.mu.
func (s *Share) describeHistory(p *part, since int64) {
	used := p.usedSince(since)
	s.Messages, s.Bytes, s.Fates = used.messages, used.bodies, used.fates.byName()
	s.CompleteSince, s.Incomplete = max(p.cut.at, since), p.crashAt > since
	if p.cut.at <= since {
		s.NotKept = 0
	}
}

// describeParts adds what an undo or an erasure needs to know of a removal's parts. REQUIRES Bin.mu.
func (s *Share) describeParts(x *removal) {
	for _, p := range x.parts {
		if !p.undone || p.used.messages > 0 { // otherwise a second undo would bring back what was deleted since the first
			s.Declares = append(s.Declares, p.Definitions)
		}
		s.Permissions = append(s.Permissions, p.Permissions...)
		if p.Kind == api.RemovedVhost {
			s.Queues = p.Queues
		}
		if p.replica() != nil {
			s.Streams = append(s.Streams, p.Name)
		}
	}
}

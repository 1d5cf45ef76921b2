package importplan

import (
	"maps"
	"slices"
	"strings"
	"sync"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
	"amqpd/internal/policy"
)

// Target is the broker that gets the import.
type Target struct {
	Definitions Definitions
	Queues      []Queue
	Nodes       []string
	Generation  int    // as in policy.Matcher
	RabbitMQ    bool   // the broker is no amqpd
	Last        Record // nil before the first import
}

// Options varies an import.
type Options struct {
	Overwrite bool // also undo what was changed or deleted on the target
	OnlyAdd   bool // change no object that the target has, unless Overwrite is set
	// OwnPast means that the definitions are a backup of the target. That proves that each of their logins once existed there,
	// so a login that is missing or different has been revoked or changed on purpose. It stays so, unless Overwrite is set.
	OwnPast     bool
	ServerNamed bool // the target takes queues with reserved names

	// Arriving has the messages that will be loaded into each queue regardless of its limits.
	Arriving map[Name]Arrival
	Purges   bool // the queues in Arriving are emptied first, and streams and delayed exchanges are declared anew

	// These are declared with their virtual hosts even if they were deleted, because messages wait for them.
	NeededQueues, NeededExchanges []Name

	// Origin is set if the incoming definitions are only a part of an export, without its policies. It is the whole export,
	// whose policies tell which settings the incoming queues had.
	Origin Definitions
}

// action is what an import does with an object.
type action int

const (
	none action = iota
	add
	update
	differs     // a queue or exchange exists with other properties
	keepChanged // the target's version stays
	keepDeleted
	leaveOut // the object is no definition, or cannot be declared
)

type step struct {
	object
	action action
}

// Plan is what an import will do.
type Plan struct {
	Definitions Definitions // what to import: the incoming definitions without those that the target keeps or has
	Record      Record      // what to store on the target after that
	Discards    []Discard
	Cautions    []Discard // ways to lose messages that arrive or are rejected later. They need no consent
	Resettled   []string  // the incoming queues whose settings will differ from those in Options.Origin, with the differences

	// Policies and OperatorPolicies are the target's after the import.
	Policies, OperatorPolicies []policy.Policy

	steps   []step
	changes []queueChange
	deleted map[Name]bool // queues that stay deleted
}

// StaysDeleted reports whether an incoming queue is left out because it was deleted on the target.
func (p *Plan) StaysDeleted(queue Name) bool { return p.deleted[queue] }

// Omitted names the incoming objects that the target will lack, or have in another form. Options.Overwrite would import
// those in kept. Those in differing are queues and exchanges that would have to be deleted first.
func (p *Plan) Omitted() (kept, differing []string) {
	for _, s := range p.steps {
		switch s.action {
		case keepChanged, keepDeleted:
			kept = append(kept, s.String())
		case differs:
			differing = append(differing, s.String())
		}
	}
	return kept, differing
}

// planner has the state of one call of Make.
type planner struct {
	Options
	target    *Target
	own       *rules                // the incoming policies alone, or those of Origin
	ownRoutes func() *definedRoutes // likewise
	present   map[string]object     // on the target, by id
	added     map[string]bool       // by id
	left      map[string]bool       // the ids with the action leaveOut
	needed    map[string]bool       // by id
	fleeting  map[string]bool       // the ids of existing objects for which mayGo is true
}

// Make returns the plan for importing definitions. It changes none of its arguments.
func Make(target *Target, incoming Definitions, o Options) *Plan {
	x := newPlanner(target, incoming, o)
	p := &Plan{Definitions: maps.Clone(incoming), Record: Record{}, deleted: map[Name]bool{}}
	maps.Copy(p.Record, target.Last)
	lists := map[string][]any{}
	for _, o := range objects(incoming) {
		a := x.decide(o)
		x.added[o.id] = a == add
		x.left[o.id] = a == leaveOut
		p.steps = append(p.steps, step{o, a})
		if a == keepDeleted && o.Name == document.Queues {
			p.deleted[nameOf(o.item)] = true
		}
		x.fleeting[o.id] = (a == none || a == differs) && x.mayGo(o)
		if a < keepChanged && (a != none || x.repeats(o)) {
			lists[o.Name] = append(lists[o.Name], o.item)
		}
		if a < keepChanged {
			p.Record[o.key()] = o.digest()
		}
	}
	for _, s := range sections {
		if len(document.Items(incoming, s.Name)) > 0 {
			p.Definitions[s.Name] = append([]any{}, lists[s.Name]...)
		}
	}
	after := newRules(target, target.Definitions, p.Definitions)
	p.Policies, p.OperatorPolicies = after.lists[0], after.lists[1]
	x.resolveQueues(p, after)
	return p
}

func newPlanner(target *Target, incoming Definitions, o Options) *planner {
	x := &planner{
		Options: o, target: target, own: newRules(target, incoming),
		present: map[string]object{}, added: map[string]bool{}, left: map[string]bool{}, needed: map[string]bool{},
		fleeting: map[string]bool{},
	}
	origin := incoming
	if o.Origin != nil {
		origin = o.Origin
		x.own = newRules(target, origin)
	}
	x.ownRoutes = sync.OnceValue(func() *definedRoutes { return newDefinedRoutes(x.own, nil, origin) })
	for _, o := range objects(target.Definitions) {
		x.present[o.id] = o
	}
	for section, names := range map[string][]Name{document.Queues: o.NeededQueues, document.Exchanges: o.NeededExchanges} {
		for _, n := range names {
			x.needed[idOf(section, n.Vhost, n.Name)] = true
			x.needed[idOf(document.Vhosts, n.Vhost)] = true
		}
	}
	return x
}

func (x *planner) decide(o object) action {
	name, needs := document.Text(o.item["name"]), o.needs()
	switch {
	case o.Name == document.GlobalParameters && strings.HasPrefix(name, meta.ImportRecordPrefix),
		o.Name == document.Exchanges && document.IsReserved(name),
		o.Name == document.Queues && document.IsReserved(name) && !x.ServerNamed,
		slices.ContainsFunc(needs, func(id string) bool { return x.left[id] }):
		return leaveOut
	}
	now, exists := x.present[o.id]
	if !exists {
		return x.decideMissing(o, needs)
	}
	last, imported := x.target.Last[o.key()]
	switch {
	case now.digest() == o.digest():
		return none
	case x.Purges && isRecreated(now) && isRecreated(o):
		return update
	case o.Name == document.Queues || o.Name == document.Exchanges:
		return differs
	case !x.Overwrite && (x.OnlyAdd || (imported && now.digest() != last)):
		return keepChanged
	case !x.Overwrite && x.OwnPast && (o.isLogin() || o.Name == document.TopicPermissions):
		return keepChanged
	}
	return update
}

// isRecreated reports whether an object cannot be purged, so that a restore deletes it and declares it again.
func isRecreated(o object) bool {
	return (o.Name == document.Queues && typeOf(o.item) == "stream") || (o.Name == document.Exchanges && o.item["type"] == "x-delayed-message")
}

// decideMissing decides about an object that the target lacks.
func (x *planner) decideMissing(o object, needs []string) action {
	returns := false // it went with something that is added again
	for _, id := range needs {
		_, exists := x.present[id]
		if !exists && !x.added[id] {
			return keepDeleted
		}
		returns = returns || x.added[id]
	}
	_, imported := x.target.Last[o.key()]
	revoked := x.OwnPast && o.isLogin()
	if (imported || revoked) && !x.Overwrite && !returns && !x.needed[o.id] && !x.endsByItself(o) {
		return keepDeleted
	}
	return add
}

// repeats reports whether an object is imported although the target has the same. Most are not, because the target may
// have been read from a node that was behind, or be changed before the import, which would then undo that change.
func (x *planner) repeats(o object) bool {
	switch {
	case x.Overwrite, x.fleeting[o.id]:
		return true
	case o.Name == document.Parameters: // a restore decides for each link whether it stays paused
		return o.item["component"] != operatorPolicy
	case o.Name == document.Bindings:
		return slices.ContainsFunc(o.needs(), func(id string) bool { return x.fleeting[id] })
	}
	return o.Name == document.Vhosts // their digest takes a missing default queue type for classic
}

// mayGo reports whether a queue or an exchange must be declared again if it goes between the plan and the import.
func (x *planner) mayGo(o object) bool {
	return (o.Name == document.Queues || o.Name == document.Exchanges) && (x.Purges || x.needed[o.id] || x.endsByItself(o))
}

// endsByItself reports whether a queue or an exchange can be missing although nobody has deleted it.
func (x *planner) endsByItself(o object) bool {
	if o.Name != document.Queues && o.Name != document.Exchanges {
		return false
	}
	if o.item["durable"] == false || o.item["auto_delete"] == true {
		return true
	}
	return o.Name == document.Queues && x.own.resolve(QueueOf(o.item)).Expires >= 0
}

package preview

import (
	"amqpd/internal/broker"
	"amqpd/internal/policy"
)

// Entry has the details of one queue or exchange.
type Entry struct {
	Kind    string   `json:"kind"` // "queue" or "exchange"
	Vhost   string   `json:"vhost"`
	Name    string   `json:"name"`
	Type    string   `json:"type"`
	Effects []string `json:"effects"`
	Before  *State   `json:"before"` // nil if the change creates it
	After   *State   `json:"after"`
	// Dropped is the number of messages that max-length removes at once, plus the waiting dead letters that are discarded.
	// With max-length-bytes, more may go.
	Dropped     int64    `json:"messages_dropped,omitempty"`
	Warnings    []string `json:"warnings,omitempty"`
	NotGoverned *Note    `json:"not_governed,omitempty"`
}

// State is how a queue or an exchange runs before or after the change.
type State struct {
	Policy         string            `json:"policy,omitempty"`
	OperatorPolicy string            `json:"operator_policy,omitempty"`
	Replicas       int               `json:"replicas,omitempty"` // of a queue, including its leader
	Settings       policy.Definition `json:"settings"`           // see policy.InForce
}

// Entries returns one page of the objects that have one of the given effects, or any effect if none is given. It leaves out
// the first skip of them, and also returns how many there are in all.
func (p *Preview) Entries(skip, limit int, effects ...Effect) (page []Entry, total int) {
	var wanted effectSet
	for _, e := range effects {
		wanted.addIf(true, e)
	}
	page = []Entry{}
	for i := range p.objects {
		o := &p.objects[i]
		if wanted != 0 && o.effects&wanted == 0 {
			continue
		}
		if total >= skip && len(page) < limit {
			page = append(page, p.entry(o))
		}
		total++
	}
	return page, total
}

func (p *Preview) entry(o *object) (e Entry) {
	if q := o.queue; q != nil {
		before, after := p.change.Queue(q)
		e = Entry{Kind: "queue", Vhost: q.Vhost, Type: q.Kind, Before: p.queueState(&before), After: p.queueState(&after), Dropped: o.dropped}
	} else {
		x := o.exchange
		before, after := p.change.ExchangePolicy(x)
		e = Entry{Kind: "exchange", Vhost: x.Vhost, Type: x.Type, After: &State{Policy: nameOf(after), Settings: policy.InForceOnExchange(x.Arguments, after)}}
		if !o.effects.has(Created) {
			e.Before = &State{Policy: nameOf(before), Settings: policy.InForceOnExchange(x.Arguments, before)}
		}
	}
	e.Name = o.name()
	for effect, name := range Effects {
		if o.effects.has(Effect(effect)) {
			e.Effects = append(e.Effects, name)
		}
	}
	alone := &group{}
	alone.add(o)
	for i := range o.losses {
		alone.messages = o.losses[i].Messages
		e.Warnings = append(e.Warnings, o.losses[i].sentence(alone))
	}
	if o.effects.has(NotGoverned) {
		e.NotGoverned = new(p.note(o.obstacle, alone))
	}
	return e
}

func (p *Preview) queueState(o *broker.QueueOutcome) *State {
	if o.Queue == nil {
		return nil
	}
	return &State{nameOf(o.Policy), nameOf(o.OperatorPolicy), o.Replicas, p.inForce(o)}
}

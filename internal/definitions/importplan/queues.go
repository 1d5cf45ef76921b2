package importplan

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/definitions/document"
	"amqpd/internal/policy"
)

// Unknown stands for a number of messages or bytes that a broker does not report, as while the queue is down. It
// exceeds every limit.
const Unknown = math.MaxInt64 / 2

// Queue is a queue that a broker has.
type Queue struct {
	Name
	Type            string
	Arguments       map[string]any
	Exclusive       bool
	Messages, Bytes int64
	// Winners has the policy and the operator policy that a RabbitMQ reports, which has its own way to break a tie.
	Winners [2]string
}

func (q Queue) kind() policy.Kind {
	kind, _ := policy.ParseKind(cmp.Or(q.Type, "classic"))
	return kind
}

func (q Queue) argumentTable() amqp.Table { return argumentTable(q.Arguments) }

func argumentTable(value any) (arguments amqp.Table) {
	_ = arguments.UnmarshalJSON(encode(document.TableOf(value))) // the target names invalid ones when it refuses them
	return arguments
}

// contents counts every message as ready, which is the state in which a length limit removes the most.
func (q Queue) contents() Contents {
	if q.Messages == 0 {
		return Contents{}
	}
	return Contents{Ready: q.Messages, Bytes: q.Bytes}
}

// DeclaredName is like meta.Queue.DeclaredName.
func (q Queue) DeclaredName() string {
	if !document.IsReserved(q.Name.Name) {
		return q.Name.Name
	}
	return (&meta.Queue{Name: q.Name.Name, Arguments: q.argumentTable()}).DeclaredName()
}

// QueueOf returns the queue that an element of the section "queues" defines.
func QueueOf(it item) Queue {
	return Queue{Name: nameOf(it), Type: typeOf(it), Arguments: document.TableOf(it["arguments"])}
}

// Discard is a way in which an import would cost a queue or an exchange messages or replicas.
type Discard struct {
	Name
	Why  string
	noun string // "queue" or "exchange"
}

// String returns a line for the operator.
func (d Discard) String() string {
	return fmt.Sprintf("%s '%s' in vhost '%s': %s", d.noun, d.Name.Name, d.Vhost, d.Why)
}

// queueChange has the effective settings of a queue that is added, or whose settings change.
type queueChange struct {
	Name
	before, after map[string]string // before is nil for a new queue
}

// resolveQueues fills in the changes, discards and cautions of a plan.
func (x *planner) resolveQueues(p *Plan, after *rules) {
	routes := newDefinedRoutes(after, x.target.Queues, x.target.Definitions, p.Definitions)
	holds := x.judgeExisting(p, routes)
	cut := p.cutRoutes()
	for _, exchange := range x.NeededExchanges {
		if cut[exchange] {
			p.Discards = append(p.Discards, Discard{exchange, "a binding for its delayed messages " + staysDeleted, "exchange"})
		}
	}
	for _, s := range p.steps {
		if s.Name != document.Queues || s.action >= keepChanged {
			continue
		}
		q := QueueOf(s.item)
		own := x.own.resolve(q)
		if s.action != add && s.action != update {
			q = QueueOf(x.present[s.id].item)
		}
		is := after.resolve(q)
		if s.action == add {
			p.changes = append(p.changes, queueChange{q.Name, nil, is.shown()})
		}
		if x.Origin != nil && !maps.Equal(own.shown(), is.shown()) {
			change := queueChange{q.Name, own.shown(), is.shown()}
			p.Resettled = append(p.Resettled, s.String()+": "+change.settings())
		}
		arrives := x.Arriving[q.Name]
		if arrives.Messages == 0 {
			continue
		}
		c := Transition{
			Was: x.ownRoutes().place(q.Name, &own.Settings), Is: routes.place(q.Name, &is.Settings),
			Holds: holds[q.Name], Arrives: &arrives,
		}
		direct := is.DeadLetterExchange == "" && p.deleted[Name{q.Vhost, is.DeadLetterKey}]
		if is.DeadLetter && (direct || cut[Name{q.Vhost, is.DeadLetterExchange}]) {
			p.Discards = append(p.Discards, Discard{q.Name, "a destination of its dead letters " + staysDeleted, "queue"})
			c.Is.Routes = nil // that line has the cause and the remedy, so a second line about the route would only distract
		}
		p.judge("queue", q.Name, c)
	}
	for _, list := range []*[]Discard{&p.Discards, &p.Cautions} {
		slices.SortStableFunc(*list, func(a, b Discard) int { return a.compare(b.Name) })
		*list = slices.Compact(*list)
	}
	slices.SortFunc(p.changes, func(a, b queueChange) int { return a.compare(b.Name) })
}

// judgeExisting judges what the import does to the target's queues and exchanges. It returns what the queues hold when the
// messages of Options.Arriving are loaded.
func (x *planner) judgeExisting(p *Plan, after *definedRoutes) map[Name]Contents {
	before := newDefinedRoutes(newRules(x.target, x.target.Definitions), x.target.Queues, x.target.Definitions)
	holds := map[Name]Contents{}
	for _, q := range x.target.Queues {
		was := before.rules.resolve(q)
		for kind := range q.Winners {
			if policyName(before.rules.match(kind, q.Name, q.kind().Target())) != policyName(after.rules.match(kind, q.Name, q.kind().Target())) {
				q.Winners[kind] = "" // the import decides that anew
			}
		}
		is := after.rules.resolve(q)
		if !maps.Equal(was.shown(), is.shown()) {
			p.changes = append(p.changes, queueChange{q.Name, was.shown(), is.shown()})
		}
		if _, loaded := x.Arriving[q.Name]; !loaded || !x.Purges {
			holds[q.Name] = q.contents()
		}
		p.judge("queue", q.Name, Transition{Was: before.place(q.Name, &was.Settings), Is: after.place(q.Name, &is.Settings), Holds: holds[q.Name]})
		if is.replicas < was.replicas {
			p.Discards = append(p.Discards, Discard{q.Name, fmt.Sprintf("its replicas would go from %d to %d", was.replicas, is.replicas), "queue"})
		}
	}
	for name := range before.exchanges {
		was, is := before.exchangeSettings(name), after.exchangeSettings(name)
		p.judge("exchange", name, Transition{Was: before.place(name, &was), Is: after.place(name, &is)})
	}
	return holds
}

// judge adds the Risks of a change to the plan. A risk that needs further events before it costs a message is only a caution.
func (p *Plan) judge(noun string, n Name, c Transition) {
	for _, r := range Risks(c) {
		d := Discard{n, r.reason(&c), noun}
		if r.When == Afterwards || (r.When == IfGivenUp && r.Key == KeyDeadLetterRoute) {
			p.Cautions = append(p.Cautions, d)
		} else {
			p.Discards = append(p.Discards, d)
		}
	}
}

const staysDeleted = "stays deleted; --overwrite declares it again"

// cutRoutes returns the exchanges that stay deleted, or of which a binding does.
func (p *Plan) cutRoutes() map[Name]bool {
	cut := map[Name]bool{}
	for _, s := range p.steps {
		switch {
		case s.action != keepDeleted:
		case s.Name == document.Exchanges:
			cut[nameOf(s.item)] = true
		case s.Name == document.Bindings:
			cut[Name{document.Text(s.item["vhost"]), document.Text(s.item["source"])}] = true
		}
	}
	return cut
}

func (n Name) compare(other Name) int {
	return cmp.Or(cmp.Compare(n.Vhost, other.Vhost), cmp.Compare(n.Name, other.Name))
}

// reason puts a risk of a change into the words of a plan.
func (r Risk) reason(c *Transition) string {
	var text string
	switch r.Key {
	case "max-age":
		text = fmt.Sprintf("max-age in ms would be %d", r.Limit)
	case "overflow":
		text = "it would give up its oldest messages when full, instead of refusing new ones"
	case "dead-letter-exchange":
		text = "it would lose its dead-letter exchange"
	case "dead-letter-strategy":
		text = "it would no longer dead-letter at least once"
	case "alternate-exchange":
		text = "it would lose its alternate exchange"
	case KeyDeadLetterRoute:
		return "its dead-letter exchange " + r.Fate.obstacle()
	case KeyAlternateRoute:
		return "its alternate exchange " + r.Fate.obstacle()
	default:
		text = fmt.Sprintf("%s would be %d", r.Key, r.Limit)
	}
	if r.Slowed.Key != "" {
		text = fmt.Sprintf("%s would be %s, so a backlog would be cut by its %s of %d", r.Slowed.Key, r.Slowed.Rate, r.Key, r.Limit)
	}
	sharesQueue := c.Arrives != nil && c.Holds.Messages() > 0
	switch {
	case r.When == Afterwards:
	case sharesQueue && r.Key == "max-length":
		text = fmt.Sprintf("with the new messages it would exceed its max-length of %d, so each later publish would push one out", r.Limit)
	case sharesQueue && r.Key == "max-length-bytes": // only an upper bound of their size is known
		text = fmt.Sprintf("with the new messages it may exceed its max-length-bytes of %d, so later publishes may push some out", r.Limit)
	case c.Arrives != nil:
		text += ", with " + amount(c.Arrives.Messages)
	default:
		text += ", with " + amount(c.Holds.Messages())
	}
	if r.Fate.Kind >= SomeKeys {
		text += "; its dead-letter exchange " + r.Fate.obstacle()
	}
	if r.Fate.Target != "" {
		text += fmt.Sprintf("; queue '%s' may not keep its dead letters (%s)", r.Fate.Target, r.Fate.TargetKey)
	}
	return text
}

// obstacle names the exchange of a fate, and says why not all messages get past it.
func (f Fate) obstacle() string {
	switch f.Kind {
	case NoExchange:
		return fmt.Sprintf("'%s' would not exist", f.Exchange)
	case NoQueue:
		return fmt.Sprintf("'%s' would lead to no other queue", f.Exchange)
	}
	return fmt.Sprintf("'%s' would route only the messages that match a binding", f.Exchange)
}

func amount(messages int64) string {
	if messages >= Unknown {
		return "an unknown number of messages"
	}
	return counted(messages, "message")
}

// shown returns the settings that are set, by their keys in a policy.
func (e *effective) shown() map[string]string {
	set := map[string]string{}
	for key, value := range e.keys {
		set[key] = fmt.Sprint(value)
	}
	// An argument can override these keys.
	for key, value := range map[string]int64{
		"message-ttl": e.MessageTTL, "expires": e.Expires, "max-length": e.MaxLength, "max-length-bytes": e.MaxBytes, "delivery-limit": e.DeliveryLimit,
	} {
		delete(set, key)
		if value >= 0 {
			set[key] = strconv.FormatInt(value, 10)
		}
	}
	for _, s := range []struct {
		key, value string
		isSet      bool
	}{
		{"overflow", e.Overflow.String(), e.Overflow != policy.DropHead},
		{"dead-letter-exchange", "'" + e.DeadLetterExchange + "'", e.DeadLetter},
		{"dead-letter-routing-key", "'" + e.DeadLetterKey + "'", e.HasDeadLetterKey},
		{"dead-letter-strategy", e.DeadLetterStrategy, e.AtLeastOnce()},
		{"max-age", strconv.FormatInt(e.MaxAge/1000, 10) + "s", e.MaxAge >= 0},
		{"policy", "'" + e.policies[0] + "'", e.policies[0] != ""},
		{"operator policy", "'" + e.policies[1] + "'", e.policies[1] != ""},
		{"replicas", strconv.Itoa(e.replicas), e.replicas > 1},
	} {
		delete(set, s.key)
		if s.isSet {
			set[s.key] = s.value
		}
	}
	return set
}

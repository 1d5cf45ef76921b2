package importplan

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"

	"amqpd/amqp"
	"amqpd/cluster/meta"
	"amqpd/policy"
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

func (q Queue) argumentTable() (arguments amqp.Table) {
	_ = arguments.UnmarshalJSON(encode(table(q.Arguments))) // the target names invalid ones when it refuses them
	return arguments
}

// DeclaredName is like meta.Queue.DeclaredName.
func (q Queue) DeclaredName() string {
	if !isReserved(q.Name.Name) {
		return q.Name.Name
	}
	return (&meta.Queue{Name: q.Name.Name, Arguments: q.argumentTable()}).DeclaredName()
}

// QueueOf returns the queue that an element of the section "queues" defines.
func QueueOf(it item) Queue {
	return Queue{Name: nameOf(it), Type: typeOf(it), Arguments: table(it["arguments"])}
}

// Discard is a way in which an import would cost a queue or a delayed exchange messages or replicas.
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

// resolveQueues fills in the changes and discards of a plan.
func (x *planner) resolveQueues(p *Plan, after *rules) {
	before := newRules(x.target, x.target.Definitions)
	for _, q := range x.target.Queues {
		was := before.resolve(q)
		for kind := range q.Winners {
			if policyName(before.match(kind, q.Name, q.kind().Target())) != policyName(after.match(kind, q.Name, q.kind().Target())) {
				q.Winners[kind] = "" // the import decides that anew
			}
		}
		is := after.resolve(q)
		if !maps.Equal(was.shown(), is.shown()) {
			p.changes = append(p.changes, queueChange{q.Name, was.shown(), is.shown()})
		}
		arriving, loaded := x.Arriving[q.Name]
		if loaded && x.Purges {
			q.Messages, q.Bytes = 0, 0
		}
		why := lostMessages(&was, &is, q.Messages, q.Bytes)
		if is.replicas < was.replicas {
			why = append(why, fmt.Sprintf("its replicas would go from %d to %d", was.replicas, is.replicas))
		}
		switch {
		case q.Messages == 0 || arriving == 0 || !dropsHead(&is.Settings):
		case is.MaxLength >= 0 && q.Messages+arriving > is.MaxLength:
			why = append(why, fmt.Sprintf("the new messages would push out others, because max-length is %d", is.MaxLength))
		case is.MaxBytes >= 0: // their size is not known
			why = append(why, fmt.Sprintf("the new messages may push out others, because max-length-bytes is %d", is.MaxBytes))
		}
		p.discard(q.Name, why)
	}
	cut := p.cutRoutes()
	for _, exchange := range x.NeededExchanges {
		if cut[exchange] {
			p.Discards = append(p.Discards, Discard{exchange, "a binding for its delayed messages " + staysDeleted, "exchange"})
		}
	}
	for _, s := range p.steps {
		if s.name != queues || s.action >= keepChanged {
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
		p.discard(q.Name, lostMessages(&own, &is, x.Arriving[q.Name], Unknown))
		direct := is.DeadLetterExchange == "" && p.deleted[Name{q.Vhost, is.DeadLetterKey}]
		if x.Arriving[q.Name] > 0 && is.DeadLetter && (direct || cut[Name{q.Vhost, is.DeadLetterExchange}]) {
			p.discard(q.Name, []string{"a destination of its dead letters " + staysDeleted})
		}
	}
	slices.SortStableFunc(p.Discards, func(a, b Discard) int { return a.compare(b.Name) })
	p.Discards = slices.Compact(p.Discards)
	slices.SortFunc(p.changes, func(a, b queueChange) int { return a.compare(b.Name) })
}

const staysDeleted = "stays deleted; --overwrite declares it again"

// cutRoutes returns the exchanges that stay deleted, or of which a binding does.
func (p *Plan) cutRoutes() map[Name]bool {
	cut := map[Name]bool{}
	for _, s := range p.steps {
		switch {
		case s.action != keepDeleted:
		case s.name == exchanges:
			cut[nameOf(s.item)] = true
		case s.name == bindings:
			cut[Name{text(s.item["vhost"]), text(s.item["source"])}] = true
		}
	}
	return cut
}

func (n Name) compare(other Name) int {
	return cmp.Or(cmp.Compare(n.Vhost, other.Vhost), cmp.Compare(n.Name, other.Name))
}

func (p *Plan) discard(queue Name, reasons []string) {
	for _, why := range reasons {
		p.Discards = append(p.Discards, Discard{queue, why, "queue"})
	}
}

// lostMessages puts the Risks of a change of settings into words.
func lostMessages(was, is *effective, messages, bytes int64) (why []string) {
	for _, r := range Risks(&was.Settings, &is.Settings, Contents{messages, messages, bytes}) {
		reason := fmt.Sprintf("%s would be %d", r.Key, r.Limit)
		switch r.Key {
		case "max-age":
			reason = fmt.Sprintf("max-age in ms would be %d", r.Limit)
		case "dead-letter-exchange":
			reason = "it would lose its dead-letter exchange"
		case "dead-letter-strategy":
			reason = "it would no longer dead-letter at least once"
		}
		why = append(why, reason+", with "+amount(messages))
	}
	return why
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

package policy

import (
	"amqpd/amqp"
	"amqpd/internal/rabbitmq/generation"
)

// Resolve computes the settings of a queue of kind k from its arguments, its policy and its operator
// policy. Either policy may be nil. It also returns the merged definition that the management API
// shows, or nil if there are no policies. That definition may be shared with a policy and must not be
// modified (amqp-behaviour §9.2).
//
// The policies must be those that a Matcher found for this queue.
func Resolve(k Kind, args amqp.Table, p, operator *Policy) (settings Settings, effective Definition) {
	return ResolveIn(generation.V3, k, args, p, operator)
}

// ResolveIn is Resolve with the rules and defaults of generation g.
func ResolveIn(g int, k Kind, args amqp.Table, p, operator *Policy) (settings Settings, effective Definition) {
	effective = Merge(p, operator)
	if len(args) == 0 && len(effective) == 0 {
		return NewSettings(k).InGeneration(g), effective
	}
	return resolve(g, k, args, effective).InGeneration(g), effective
}

func resolve(g int, k Kind, args amqp.Table, effective Definition) Settings {
	settings := NewSettings(k)
	for _, row := range index.settings[k] {
		if v := row.inForce(row.useIn(g, k), args, effective); v != nil {
			row.Set(&settings, v)
		}
	}
	settings.reconcile()
	return settings
}

// ResolveExchange computes the settings of an exchange from its arguments and its policy, which may be
// nil. Operator policies have no keys for exchanges.
func ResolveExchange(args amqp.Table, p *Policy) Settings {
	settings := NewSettings(Classic)
	row := index.byArgument["alternate-exchange"]
	use := Use{Position: 1, Policy: ArgumentWins}
	if v := row.inForce(use, args, Merge(p, nil)); v != nil {
		row.Set(&settings, v)
	}
	return settings
}

// Merge combines the keys of a policy and an operator policy. If both set a key, Row.Operator decides
// the value. The result must not be modified.
func Merge(p, operator *Policy) Definition {
	switch {
	case p == nil && operator == nil:
		return nil
	case operator == nil:
		return p.Definition
	case p == nil:
		return operator.Definition
	}
	merged := make(Definition, len(p.Definition)+len(operator.Definition))
	for key, v := range p.Definition {
		merged[key] = v
	}
	for key, v := range operator.Definition {
		mine, both := merged[key]
		if row := index.byKey[key]; both && row != nil {
			v = row.Operator.choose(mine, v)
		}
		merged[key] = v
	}
	return merged
}

// inForce returns the effective value for the row, or nil if neither an argument nor a policy sets it.
func (r *Row) inForce(use Use, args amqp.Table, effective Definition) any {
	var fromPolicy, fromArgument any
	if r.Key != "" && use.Policy > Ignored {
		fromPolicy = r.valueIn(effective)
	}
	if use.Position > 0 {
		if v, found := args.Get(r.Argument); found && (!r.Delivery || r.check(args) == nil) {
			fromArgument = plain(v)
		}
	}
	switch {
	case fromArgument == nil:
		return fromPolicy
	case fromPolicy == nil:
		return fromArgument
	}
	return use.Policy.choose(fromArgument, fromPolicy)
}

// valueIn returns the value of the row's key in d, or nil if it has none or one that is ignored.
func (r *Row) valueIn(d Definition) any {
	v, found := d[r.Key]
	if !found && r.Alias != "" {
		v = d[r.Alias]
	}
	if r.Delivery && !r.Policy.accepts(v) {
		return nil
	}
	return v
}

// choose picks between an argument and a policy value, or between a policy value and an operator
// policy value. Unless the rule is ArgumentWins, second wins if the two are not both numbers or both rates.
func (r Rule) choose(first, second any) any {
	if r == ArgumentWins {
		return first
	}
	rate, isRate := rateOf(first)
	other, _ := rateOf(second)
	if r == Minimum && isRate && rate.Interval() > other.Interval() {
		return first
	}
	a, aNumber := first.(int64)
	b, bNumber := second.(int64)
	if !aNumber || !bNumber {
		return second
	}
	switch r {
	case Minimum:
		if a < 0 || b < 0 { // a negative number means no limit
			return max(a, b)
		}
		return min(a, b)
	case Maximum:
		return max(a, b)
	default:
		return second
	}
}

// reconcile replaces the settings that a queue does not support with their fallbacks (amqp-behaviour
// §4.4, §5.8).
func (s *Settings) reconcile() {
	if s.Fair.By == "" || s.FairConflict() != "" {
		s.Fair = Fair{}
	}
	if s.Kind == Classic && !s.Retry.On {
		s.DeliveryLimit, s.unlimitedDeliveries = -1, false
	}
	if s.Kind != Quorum {
		return
	}
	if s.Overflow == RejectPublishDLX {
		s.Overflow = DropHead
	}
	if s.DeadLetterStrategy == "at-least-once" && s.Overflow != RejectPublish {
		s.DeadLetterStrategy = "at-most-once"
	}
}

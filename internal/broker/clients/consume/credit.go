package consume

import (
	"amqpd/amqp"
	"amqpd/internal/broker/peers/relaywire"
	"amqpd/internal/protocol"
	"amqpd/queue"
)

// isSet reports whether an argument is true.
func isSet(arguments amqp.Table, name string) bool {
	v, _ := arguments.Get(name)
	set, _ := v.Bool()
	return set
}

// IsLink reports whether a consumer has link credit instead of a prefetch limit.
func IsLink(arguments amqp.Table) bool { return isSet(arguments, protocol.CreditArgument) }

// Credit returns the credit that a consumer starts with, or nil if it needs none. x-credit is described in
// amqp-behaviour §12.
func Credit(arguments amqp.Table) *queue.Credit {
	if IsLink(arguments) {
		return new(queue.Credit)
	}
	v, has := arguments.Get("x-credit")
	if !has {
		return nil
	}
	t, _ := v.Table()
	v, _ = t.Get("credit")
	n, _ := v.Int()
	return &queue.Credit{Flow: queue.Flow{UpTo: uint64(max(n, 0))}}
}

// SetFlow makes f the latest flow of c, and returns false if c is nil. The UpTo of a basic.credit counts from the
// deliveries so far.
func SetFlow(c *queue.Credit, f queue.Flow) bool {
	if c == nil {
		return false
	}
	if f.Basic {
		f.UpTo, f.Serial = c.Sent+f.UpTo, c.Serial+1
	}
	c.Flow = f
	return true
}

// ReportMethod returns a report in the form in which it was asked for, or nil if there is nothing to say. relayed
// means that it goes to another node.
func ReportMethod(tag string, r queue.Report, relayed bool) protocol.Method {
	switch {
	case r.Activity == queue.Active:
		return Notice(tag, protocol.ConsumerActive, relayed)
	case r.Activity == queue.Standby:
		return Notice(tag, protocol.ConsumerStandby, relayed)
	case r.Basic && r.Unused == 0:
		return nil
	case r.Basic:
		return &amqp.BasicCreditDrained{ConsumerTag: tag, CreditDrained: uint32(r.Unused)}
	case relayed:
		return relaywire.Report(tag, r)
	}
	return &protocol.FlowReport{Consumer: tag, Serial: r.Serial, Available: r.Available, Drained: r.Drain}
}

// Notice is ReportMethod for an event.
func Notice(tag string, event protocol.ConsumerEvent, relayed bool) protocol.Method {
	if relayed {
		return relaywire.ConsumerNotice(tag, event)
	}
	return &protocol.ConsumerNotice{Consumer: tag, Event: event}
}

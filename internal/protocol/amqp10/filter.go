package amqp10

import (
	"slices"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

// sources is a set of kinds of source.
type sources uint8

const (
	onQueues sources = 1 << iota
	onStreams
	onTopics
	onAll = onQueues | onStreams | onTopics
)

// filterKind is a filter, and the argument that it becomes.
type filterKind struct {
	name     string
	code     uint64
	argument string
	on       sources
}

var filterKinds = []filterKind{
	{"apache.org:selector-filter:string", 0x468C_0000_0004, protocol.SelectorArgument, onAll},
	{"apache.org:no-local-filter:list", 0x468C_0000_0003, protocol.NoLocalArgument, onTopics},
	{"amqp:sql-filter", 0x120, protocol.SQLFilterArgument, onAll},
	{"amqp:properties-filter", 0x173, protocol.PropertiesFilterArgument, onAll},
	{"amqp:application-properties-filter", 0x174, protocol.ApplicationFilterArgument, onAll},
	{"rabbitmq:stream-offset-spec", 0, "x-stream-offset", onStreams},
	{"rabbitmq:stream-filter", 0, "x-stream-filter", onStreams},
	{"rabbitmq:stream-match-unfiltered", 0, "x-stream-match-unfiltered", onStreams},
}

// readFilters returns the arguments for a source's filters, and leaves only those in it that are in force.
func (l *outLink) readFilters(t *frame.Terminus, on sources) (arguments amqp.Table, err error) {
	var inForce amqp10.Map
	for p := range t.Filter.Value().Pairs() {
		descriptor, plain := p.Key, p.EncodedValue // some clients send no descriptor
		if plain[0] == amqp10.CodeDescribed {
			descriptor, plain, _ = amqp10.Next(plain[1:])
		}
		code, _ := descriptor.Unsigned()
		i := slices.IndexFunc(filterKinds, func(k filterKind) bool { return code != 0 && k.code == code || k.name == string(descriptor.Data) })
		if i < 0 || filterKinds[i].on&on == 0 {
			continue
		}
		k := filterKinds[i]
		v, ok := p.Value.Field()
		if _, twice := arguments.Get(k.argument); twice || !ok {
			return nil, frame.Errorf(frame.InvalidField, "the filter %s is malformed, or given twice", k.name)
		}
		inForce = append(inForce, amqp10.Encoded(p.EncodedKey), amqp10.Encoded(p.EncodedValue))
		shown, _ := descriptor.Field()
		if err := l.reserve(len(shown.Append(v.Append(nil)))); err != nil { // they may be much larger than their encoding
			return nil, err
		}
		l.filters = append(l.filters, protocol.FilterView{Name: string(p.Key.Data), Descriptor: shown, Value: v})
		switch k.argument {
		case protocol.PropertiesFilterArgument, protocol.ApplicationFilterArgument:
			v = amqp.Binary(plain)
		case protocol.NoLocalArgument:
			v = amqp.Bool(true)
		case protocol.SelectorArgument:
			if strings.TrimSpace(string(p.Value.Data)) == "" {
				continue // in JMS that is no selector
			}
		}
		arguments = arguments.With(k.argument, v)
	}
	t.Filter = amqp10.Append(nil, inForce)
	return arguments, nil
}

// encodeFilters returns the filters that a subscription's arguments stand for.
func encodeFilters(arguments amqp.Table) amqp10.Encoded {
	var filters amqp10.Map
	for _, k := range filterKinds {
		if v, set := arguments.Get(k.argument); set {
			text, _ := v.Str()
			described := amqp10.Append(amqp10.Append([]byte{amqp10.CodeDescribed}, k.code), text)
			filters = append(filters, amqp10.Symbol(k.name), amqp10.Encoded(described))
		}
	}
	return amqp10.Append(nil, filters)
}

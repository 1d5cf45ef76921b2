package consume

import (
	"math"

	"amqpd/amqp"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/policy"
	"amqpd/internal/protocol"
	"amqpd/internal/stream"
)

// The arguments of a stream's consumer.
const (
	OffsetArgument = "x-stream-offset"
	argFilter      = "x-stream-filter"
	argUnfiltered  = "x-stream-match-unfiltered"
	GroupArgument  = "x-stream-group"
)

// Stream returns the group and the filter of a stream's consumer, if it has them, or else the name of an invalid
// argument.
func Stream(arguments amqp.Table) (group string, filter *stream.Filter, invalid string) {
	if v, has := arguments.Get(GroupArgument); has {
		if group, _ = v.Str(); group == "" || len(group) > streamread.MaxName {
			return "", nil, GroupArgument
		}
	}
	v, has := arguments.Get(argFilter)
	list, isList := v.Array()
	if _, isText := v.Str(); isText {
		list = []amqp.Value{v}
	} else if !has || !isList {
		return group, nil, "" // RabbitMQ ignores other types
	}
	values := make([]string, len(list))
	for i, v := range list {
		var isText bool
		if values[i], isText = v.Str(); !isText {
			return "", nil, argFilter
		}
	}
	if len(values) == 0 {
		return "", nil, argFilter
	}
	v, _ = arguments.Get(argUnfiltered)
	unfiltered, _ := v.Bool()
	return group, stream.NewFilter(values, unfiltered), ""
}

// Start returns the start that x-stream-offset asks for, which is valid (amqp-behaviour §7).
func Start(arguments amqp.Table, now int64) protocol.Start {
	v, _ := arguments.Get(OffsetArgument)
	if seconds, is := v.Time(); is {
		return protocol.Start{Kind: protocol.StartTime, At: min(seconds, math.MaxInt64/1000) * 1000}
	}
	if n, is := v.Int(); is && n >= 0 {
		return protocol.Start{Kind: protocol.StartOffset, At: uint64(n)}
	} else if is {
		return protocol.Start{Kind: protocol.StartFirst}
	}
	text, is := v.Str()
	if !is {
		text, _ = v.Binary()
	}
	switch text {
	case "", "next":
		return protocol.Start{Kind: protocol.StartNext}
	case "first":
		return protocol.Start{Kind: protocol.StartFirst}
	case "last":
		return protocol.Start{Kind: protocol.StartLast}
	default:
		age, _ := policy.ParseAge(text)
		return protocol.Start{Kind: protocol.StartTime, At: uint64(max(now-age, 0))}
	}
}

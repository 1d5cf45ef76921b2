package browse

import (
	"strings"

	"amqpd/amqp"
	"amqpd/internal/api/messagecount"
	"amqpd/internal/message"
	"amqpd/internal/message/xdeath"
)

// Count adds a matching message to counts. It reads each value as Matches does, so that a condition on a counted value selects
// exactly the counted messages.
func (f *Filter) Count(counts *messagecount.Counts, env, header []byte) {
	counts.Matched++
	headers := message.Properties(header).Headers
	for _, group := range counts.Groups {
		if key, has := f.keyOf(group.By, env, headers); has {
			group.Add(key)
		} else {
			group.Missing++
		}
	}
}

func (f *Filter) keyOf(by string, env, headers []byte) (key messagecount.Key, has bool) {
	switch by {
	case messagecount.ByDeath:
		key.Value, key.Queue = xdeath.Cause(headers, f.HadConsumer)
		return key, key.Value != "" && key.Queue != ""
	case messagecount.ByRoutingKey:
		_, routingKey, _ := amqp.SplitEnvelope(env)
		return messagecount.Key{Value: string(routingKey)}, len(routingKey) > 0
	}
	v, has := amqp.Lookup(headers, strings.TrimPrefix(by, messagecount.ByHeader))
	if has {
		key.Value, has = textOf(v.Value())
	}
	return key, has
}

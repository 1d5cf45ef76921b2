package mgmt

import (
	"encoding/base64"
	"unicode/utf8"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/mgmt/jsonshape"
)

// turnFields are a single queue's fields for its delivery rate and for the turns of its keys. They are amqpd extensions.
var turnFields = omitIfQueueUnknown(jsonshape.Of[*queueRow]{
	{"max_delivery_rate", func(q *queueRow) value { return jsonshape.StringOrMissing(q.settings().DeliveryRate.String()) }},
	{"fair", (*queueRow).fair},
})

// fair returns the settings in force for a fair queue, and its keys.
func (q *queueRow) fair() value {
	s := q.settings().Fair
	if s.By == "" || q.now().Turns.AwaitsFairness {
		return missing
	}
	largest := list()
	if q.now().FairKeys > 0 {
		largest = q.shared.largestKeys(q.def)
	}
	return of(obj(m("by", str(s.By)), m("max_unacked", unlessZero(s.MaxUnacked)), m("max_rate", jsonshape.StringOrMissing(s.MaxRate.String())),
		m("keys", integer(q.now().FairKeys)), m("largest_keys", largest)))
}

// largestKeys lists the keys of a fair queue that have the most messages. Only a user who may read the messages gets the keys' names.
func (c *call) largestKeys(q *meta.Queue) value {
	a, err := c.agent()
	mayRead := err == nil && a.MayRead(q.Name)
	var rows []value
	for _, k := range c.s.broker.LargestKeys(q.ID, mayRead) {
		rows = append(rows, of(append(keyName(k.Name, mayRead),
			m("messages_ready", integer(k.Ready)), m("messages_unacknowledged", integer(k.Unacked)), m("oldest_message_age_seconds", ageOf(k.Oldest)))))
	}
	return list(rows...)
}

// keyName returns the members that name a key, in the form that a message's payload has.
func keyName(name broker.KeyName, mayRead bool) object {
	switch {
	case !mayRead:
		return obj(m("key_hidden", boolean(true)))
	case !name.Known:
		return nil
	case utf8.ValidString(name.Start):
		return obj(m("key", str(name.Start)), m("key_encoding", str("string")), m("key_bytes", integer(name.Bytes)))
	}
	return obj(m("key", str(base64.StdEncoding.EncodeToString([]byte(name.Start)))), m("key_encoding", str("base64")), m("key_bytes", integer(name.Bytes)))
}

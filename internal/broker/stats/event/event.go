package event

import (
	"cmp"
	"slices"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
)

// Exchange gets a message for each change of definitions, login, connection, channel, consumer and
// alarm, in the virtual host broker.Options.EventVhost. The routing keys and headers are RabbitMQ's.
//
// One node sends each event: the one that proposed a change, or the client's. An event is built only while
// the exchange has a binding.
const Exchange = "amq.rabbitmq.event"

// internalUser is RabbitMQ's name for the actor of automatic actions.
const internalUser = "rmq-internal"

// PutExchange returns the command that declares the exchange in a virtual host.
func PutExchange(vhost string) meta.Command {
	return meta.PutExchange{Exchange: meta.Exchange{Vhost: vhost, Name: Exchange, Type: "topic", Durable: true, Internal: true}}
}

// Facts are the headers of an event, as names and values in turn.
type Facts []any

func (f Facts) table() (t amqp.Table) {
	for pair := range slices.Chunk(f, 2) {
		var v amqp.Value
		switch fact := pair[1].(type) {
		case string:
			v = amqp.LongStr(fact)
		case bool:
			v = amqp.Bool(fact)
		case int:
			v = amqp.Long(int64(fact))
		case amqp.Table:
			v = amqp.TableOf(fact)
		case []string:
			list := make([]amqp.Value, len(fact))
			for i, s := range fact {
				list[i] = amqp.LongStr(s)
			}
			v = amqp.ArrayOf(list...)
		default:
			panic("BUG: an event has a fact of an unknown type")
		}
		t = append(t, amqp.Field{Key: pair[0].(string), Value: v})
	}
	return t
}

// Properties returns the properties of an event's message. user is who caused it, or "" for the node itself.
func (f Facts) Properties(user string, now time.Time) amqp.PropertyList {
	headers := f.table().With("timestamp_in_ms", amqp.Long(now.UnixMilli())).
		With("user_who_performed_action", amqp.LongStr(cmp.Or(user, internalUser)))
	headers.Sort()
	return amqp.PropertyList{Headers: headers, DeliveryMode: 2, Timestamp: uint64(now.Unix())}
}

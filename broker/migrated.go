package broker

import "amqpd/amqp"

// A message that is moved here from another broker comes into its queue as it was there: with the
// exchange and the routing key that it was once published with, and without being routed again by
// its headers CC and BCC. The program that moves it logs in as a user with the tag impersonator
// and with the client property amqpd.moved, publishes to the default exchange with the queue's
// name, and adds the header x-amqpd-moved: exchange, routing key, and whether there were headers
// besides.
const (
	movedProperty = "amqpd.moved"
	movedHeader   = "x-amqpd-moved"
)

// moved makes m what it was on the other broker. is is false for what was not moved.
func (ch *channel) moved(m *batchMessage, t *traits) (is bool, err error) {
	if !ch.c.impersonator() {
		return false, nil
	}
	headers, err := amqp.ParseTable(t.headers)
	if err != nil {
		return false, amqp.InternalError()
	}
	was, is := headers.Get(movedHeader)
	if !is {
		return false, nil
	}
	parts, _ := was.Array()
	if len(parts) != 3 {
		return false, amqp.PreconditionFailed(amqp.MethodBasicPublish, "%s is exchange, routing key and whether there were headers", movedHeader)
	}
	exchange, _ := parts[0].Str()
	key, _ := parts[1].Str()
	if m.env, err = amqp.AppendEnvelope(nil, exchange, key); err != nil {
		return false, amqp.PreconditionFailed(amqp.MethodBasicPublish, "%s: %s", movedHeader, err)
	}
	headers = headers.Without(movedHeader)
	edit := amqp.Edit{Headers: &headers}
	if others, _ := parts[2].Bool(); !others {
		edit = amqp.Edit{RemoveHeaders: true}
	}
	m.header, err = edit.Append(nil, m.header)
	return true, err
}

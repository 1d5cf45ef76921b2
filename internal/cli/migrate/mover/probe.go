package mover

import (
	"context"
	"crypto/rand"
)

// DeclareProbe declares an exclusive queue with a random name, by which the caller can recognise the broker of an AMQP URL
// through other protocols. The queue exists until remove is called, or the process ends. role is "source" or "target".
func DeclareProbe(ctx context.Context, role, url, vhost string) (name string, remove func(), err error) {
	l, err := dial(ctx, broker{role: role, url: url}, vhost)
	if err != nil {
		return "", nil, err
	}
	name = "amqpd.migrate-probe." + rand.Text()
	_, err = l.QueueDeclare(name, false, false, true, false, classic)
	if err != nil {
		l.close()
		return "", nil, l.explain(err)
	}
	return name, func() {
		_, _ = l.QueueDelete(name, false, false, false) // the broker would delete the queue only some time after the connection
		l.close()
	}, nil
}

package broker

import (
	"fmt"
	"slices"
	"testing"

	"amqpd/amqp"
)

// A connection that publishes to ever new queues does not remember the deleted ones.
func TestPublishers_ForgetDeletedQueues(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	c := dial(t, b).guest()
	c.durable(1, "kept", nil)
	c.publish(1, "", "kept", persistent, "m")
	for i := range 3 * minPruneAt {
		name := fmt.Sprint("reply", i)
		call[amqp.QueueDeclareOk](c, 1, &amqp.QueueDeclare{Queue: name})
		c.publish(1, "", name, persistent, "m")
		call[amqp.QueueDeleteOk](c, 1, &amqp.QueueDelete{Queue: name})
	}
	var ids []uint64
	b.EachPublisher(func(v *PublisherView) bool { ids = v.Queues; return true })
	if !slices.Contains(ids, b.queue("/", "kept").id) || len(ids) > minPruneAt {
		t.Errorf("the connection remembers the queues %v", ids)
	}
	routes, its := make(chan int), b.theOnly(t)
	if its.post(func() { routes <- len(its.routes.m) }); <-routes > 1 {
		t.Error("the connection has routes to deleted queues")
	}
}

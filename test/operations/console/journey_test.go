package console

import (
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// TestJourney is a new user's first hour on three nodes, with only the console and a client: create a user, connect, mirror
// the client's queue, add a TTL and keep the mirroring, lose the leader, and count the messages. If SCREENSHOTS names a
// directory, each step is saved there in both themes and at both widths.
func TestJourney(t *testing.T) {
	const queue, messages = "orders.billing", 200
	nodes := cluster(t, 3)
	p := nodes[0].asGuest()

	p.press("Add a user")
	p.fill("Username", "billing")
	p.fill("Password", "secret")
	p.fill("Password again", "secret")
	p.fill("Access to virtual host", "/")
	p.press("Add user")
	p.press("Show the password in the URL")
	p.says("billing:secret@")
	p.fits("journey-1-user", "")

	client, err := amqp.Dial(p.clientURL())
	must.OK(t, err)
	defer client.Close()
	channel, err := client.Channel()
	must.OK(t, err)
	must.OK(t, channel.Confirm(false))
	_, err = channel.QueueDeclare(queue, true, false, false, false, nil)
	must.OK(t, err)
	publish := func(from, to int) {
		for i := from; i < to; i++ {
			confirm, err := channel.PublishWithDeferredConfirm("", queue, true, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: fmt.Append(nil, i)})
			must.OK(t, err)
			if !confirm.Wait() {
				t.Fatalf("message %d was not confirmed", i)
			}
		}
	}
	publish(0, messages/2)
	p.press("Cluster")
	p.says("1 queue stops")
	p.fits("journey-2-cluster", "")
	p.press("1 Queues without a synced replica")
	p.says("1 of 1 queues")
	p.fits("journey-3-unprotected", "queues")

	p.press(queue)
	p.says("This queue has no replica on another node")
	p.fits("journey-4-queue", "")
	p.press("Mirror this queue")
	p.says("This creates the policy “mirror-orders.billing”")
	p.says("replicas 1 → 3")
	p.fits("journey-5-mirror", "")
	p.press("Create policy")
	p.says("3 of 3 replicas in sync")
	p.lacks("Mirror this queue")

	p.press("Policies")
	p.fill("Name", "ttl")
	p.fill("Pattern", `^orders\.`)
	p.addSetting("Message TTL")
	p.fill("Value 1", "86400000")
	const warning = "orders.billing will lose 2 of its 3 replicas"
	p.says(warning)
	p.fits("journey-6-ttl", "")
	p.press("Save policy")
	p.asks(warning)
	p.fits("journey-7-question", "")
	p.press("Keep mirroring")
	p.says("It applies to 1 queue.")
	p.says("“ttl” wins")
	p.lacks("not for quorum queues")
	p.fits("journey-8-policies", "policies")
	nodes[0].Shows("/api/queues/%2F/"+queue, `"effective_policy_definition":\{"ha-mode":"exactly","ha-params":3,"message-ttl":86400000\}`)
	publish(messages/2, messages)

	// The console and the client use the first node, so another one becomes the leader that dies.
	p.press("1 queue")
	p.press(queue)
	p.press("Replicas")
	p.press("Make leader: amqpd@n2")
	nodes[0].Shows("/api/queues/%2F/"+queue, `"node":"amqpd@n2","leader":true`)
	p.says("3 of 3 replicas in sync")
	nodes[1].Kill()
	p.says("Replicas down: amqpd@n2")
	p.says("2 of 3 replicas in sync")
	p.until("all messages to be ready", fmt.Sprintf("document.querySelector('.kpis b')?.textContent === '%d'", messages))
	p.eval("(scrollTo(0, 0), true)", new(bool))
	p.fits("journey-9-failover", "")

	for i := range messages + 1 {
		m, got, err := channel.Get(queue, true)
		must.OK(t, err)
		if got != (i < messages) || (got && string(m.Body) != fmt.Sprint(i)) {
			t.Fatalf("get %d of %d messages: %v, %q", i, messages, got, m.Body)
		}
	}
}

package broker

import (
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/peer"
)

// A reply to a channel that has just closed is dropped, because the channel number may be reused.
func TestReplyToAChannelThatEnded(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	k.channel(2)
	call[amqp.BasicConsumeOk](k, 2, &amqp.BasicConsume{Queue: replyToAddress, ConsumerTag: "r", NoAck: true})
	var r *replyConsumer
	b.replies.Range(func(_, v any) bool { r = v.(*replyConsumer); return true })
	call[amqp.ChannelCloseOk](k, 2, &amqp.ChannelClose{})
	w := b.acquire()
	w.deliverReply(r, &batchMessage{header: plainHeader(0)})
	b.release(w)
	k.channel(2)
}

// A server on another node can tell that its requester is gone, and its reply does not block.
func TestReplyToARequesterThatIsGone(t *testing.T) {
	t.Parallel()
	for _, gone := range []string{"client", "node"} {
		t.Run(gone, func(t *testing.T) {
			nodes := new(testCluster).settle(t, 2)
			serves, asks := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
			serves.durable(1, "work", nil)
			asks.consume(1, replyToAddress, true)
			asks.publish(1, "", "work", &amqp.PropertyList{ReplyTo: replyToAddress}, "question")
			question := serves.awaitGet(1, "work")
			address := question.properties(t).ReplyTo
			asks.bye()
			if gone == "node" {
				stop(t, nodes[1])
				eventually(t, "the node counts as down", func() bool { return !peer.IsUp(nodes[0].state.View(), nodes[1].node.ID()) })
			}
			serves.confirms(1)
			serves.publish(1, "", address, nil, "answer")
			want[amqp.BasicAck](serves, 1)
			serves.send(1, &amqp.QueueDeclare{Queue: address, Passive: true})
			if m := want[amqp.ChannelClose](serves, 1); m.ReplyText != "NOT_FOUND - no queue '"+address+"' in vhost '/'" {
				t.Errorf("%+v", m)
			}
			serves.bye()
		})
	}
}

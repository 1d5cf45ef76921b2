package broker

import (
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/plumbing/disk"
)

// As in RabbitMQ, a quorum queue persists every message, whatever its delivery mode and origin.
// Confirmed messages survive a power cut.
func TestQuorumQueueKeepsEveryMessage(t *testing.T) {
	t.Parallel()
	quorum := amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("quorum")}}
	into := func(name, value string) amqp.Field { return amqp.Field{Key: name, Value: amqp.LongStr(value)} }
	for _, way := range []struct {
		name string
		send func(k *client, b *Broker)
	}{
		{"confirm", func(k *client, _ *Broker) {
			k.confirms(1)
			k.publish(1, "", "q", nil, "m")
			want[amqp.BasicAck](k, 1)
		}},
		{"beside a transient queue", func(k *client, _ *Broker) {
			call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "other"})
			for _, q := range []string{"other", "q"} {
				call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: q, Exchange: "amq.fanout"})
			}
			k.confirms(1)
			k.publish(1, "amq.fanout", "", nil, "m")
			want[amqp.BasicAck](k, 1)
		}},
		{"transaction", func(k *client, _ *Broker) {
			call[amqp.TxSelectOk](k, 1, &amqp.TxSelect{})
			k.publish(1, "", "q", nil, "m")
			call[amqp.TxCommitOk](k, 1, &amqp.TxCommit{})
		}},
		{"dead letter", func(k *client, b *Broker) {
			call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "old", Arguments: amqp.Table{
				into("x-dead-letter-exchange", ""), into("x-dead-letter-routing-key", "q")}})
			k.publish(1, "", "old", &amqp.PropertyList{Expiration: "0"}, "m")
			eventually(t, "it is dead", func() bool { v, _ := b.Queue("/", "q"); return v.Ready == 1 })
			awaitLog(b)
		}},
		{"transfer", func(k *client, b *Broker) {
			call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "old"})
			k.publish(1, "", "old", nil, "m")
			eventually(t, "it is there", func() bool { v, _ := b.Queue("/", "old"); return v.Ready == 1 })
			to := "q"
			v, err := agentOf(t, b, "guest").Transfer(TransferRequest{Queue: "old", Action: TransferMove, ToQueue: &to})
			if err != nil {
				t.Fatal(err)
			}
			eventually(t, "it is moved", func() bool { v, _ := b.Transfer(v.ID); return v.State == TransferDone })
		}},
		{"history", func(k *client, b *Broker) {
			call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "old", Type: "x-recent-history"})
			k.publish(1, "old", "", nil, "m")
			call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "old"})
			awaitLog(b)
		}},
		{"delay", func(k *client, b *Broker) {
			call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "late", Type: "x-delayed-message",
				Arguments: amqp.Table{into("x-delayed-type", "fanout")}})
			call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "late"})
			k.publish(1, "late", "", &amqp.PropertyList{Headers: amqp.Table{{Key: "x-delay", Value: amqp.Long(1)}}}, "m")
			eventually(t, "it is due", func() bool { v, _ := b.Queue("/", "q"); return v.Ready == 1 })
			awaitLog(b)
		}},
		{"requeue", func(k *client, b *Broker) {
			k.publish(1, "", "q", nil, "m")
			d, _ := k.get(1, "q", false)
			k.send(1, &amqp.BasicNack{DeliveryTag: d.DeliveryTag, Requeue: true})
			eventually(t, "it is back", func() bool { v, _ := b.Queue("/", "q"); return v.Ready == 1 })
			awaitLog(b)
		}},
	} {
		t.Run(way.name, func(t *testing.T) {
			fs := disk.NewMemoryFS()
			b := open(t, Options{DataDir: "data", FS: fs, SegmentSize: 1 << 20})
			k := dial(t, b).guest()
			k.durable(1, "q", quorum)
			way.send(k, b)
			b = open(t, Options{DataDir: "data", FS: fs.Crash(func(int) int { return 0 }), SegmentSize: 1 << 20})
			k = dial(t, b).guest()
			if d, ok := k.get(1, "q", true); !ok || d.body != "m" {
				t.Errorf("after a power cut it holds %q", d.body)
			}
		})
	}
}

// A quorum queue requeues a message by adding an entry and settling the old one. Wherever a power cut ends the log, the
// message is recovered once.
func TestRequeuedMessageIsRecoveredOnce(t *testing.T) {
	t.Parallel()
	fs, first := disk.NewMemoryFS(), func(int) int { return 0 }
	b := open(t, Options{DataDir: "data", FS: fs, SegmentSize: 64 << 10})
	k := dial(t, b).guest()
	k.durable(1, "q", amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("quorum")}})
	k.publish(1, "", "q", nil, "m")
	d, _ := k.get(1, "q", false)
	start := awaitLog(b)
	k.send(1, &amqp.BasicNack{DeliveryTag: d.DeliveryTag, Requeue: true})
	eventually(t, "it is back", func() bool { v, _ := b.Queue("/", "q"); return v.Ready == 1 })
	end := awaitLog(b)
	names := fs.Names()
	segment := names[slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "data/log/0") })]
	for cut := start; cut <= end; cut += 4 {
		image := fs.Crash(first)
		image.Edit(segment, func(data []byte) []byte {
			clear(data[cut:])
			return data
		})
		after := open(t, Options{DataDir: "data", FS: image, SegmentSize: 64 << 10})
		if v, _ := after.Queue("/", "q"); v.Ready != 1 {
			t.Errorf("with %d of %d bytes of the requeue, the queue holds %d messages", cut-start, end-start, v.Ready)
		}
		stop(t, after)
	}
}

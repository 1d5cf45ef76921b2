package broker

import (
	"bytes"
	"encoding/binary"
	"io"
	"net"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	types "amqpd/internal/message/amqp10"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/internal/protocol/mqtt"
	"amqpd/internal/protocol/stomp"
	"amqpd/internal/protocol/stream"
)

// roomWorker is a client that has one input.
type roomWorker struct {
	nc        net.Conn
	frames    []byte      // publish an output to the stream "out", and then acknowledge the input
	inputKept func() bool // after the connection has ended
}

var roomWorkers = map[string]func(*Broker, *client) roomWorker{
	"0-9-1 ack":     worker091(1, &amqp.BasicAck{DeliveryTag: 1}),
	"0-9-1 reject":  worker091(1, &amqp.BasicReject{DeliveryTag: 1}),
	"0-9-1 delete":  worker091(2, &amqp.QueueDelete{Queue: "in"}),
	"1.0":           worker10,
	"MQTT QoS 1":    workerMQTT(0x32),
	"MQTT retained": workerMQTT(0x33),
	"MQTT QoS 2":    workerMQTT(0x34),
	"STOMP":         workerSTOMP("SEND\ndestination:/amq/queue/out\n\nresult\x00"),
	"STOMP commit":  workerSTOMP("BEGIN\ntransaction:t\n\n\x00SEND\ndestination:/amq/queue/out\ntransaction:t\n\nresult\x00COMMIT\ntransaction:t\n\n\x00"),
	"stream":        workerStream,
}

func TestRoom_NothingPassesADroppedPublish(t *testing.T) {
	t.Parallel()
	for name, begin := range roomWorkers {
		for cause, shortage := range shortages {
			t.Run(name+"/"+cause+"/closed", func(t *testing.T) { waitingWorker(t, begin, shortage, true) })
			t.Run(name+"/"+cause+"/room", func(t *testing.T) { waitingWorker(t, begin, shortage, false) })
		}
	}
}

func waitingWorker(t *testing.T, begin func(*Broker, *client) roomWorker, lack shortage, closed bool) {
	withOutput(t, func(t *testing.T, b *Broker, k *client, fs *disk.MemoryFS) {
		own := b.theOnly(t)
		w := begin(b, k)
		workers := slices.DeleteFunc(b.connections(), func(c *conn) bool { return c == own })
		go func() { _, _ = io.Copy(io.Discard, w.nc) }()
		makeRoom := lack(t, b, fs)
		_, _ = w.nc.Write(w.frames)
		time.Sleep(time.Second)
		if closed {
			forceClose(workers, amqp.ConnectionForced("test"))
			time.Sleep(time.Second)
		}
		makeRoom()
		time.Sleep(10 * time.Second)
		_ = w.nc.Close()
		time.Sleep(time.Second)
		synctest.Wait()
		if kept, outputs := w.inputKept(), outputsOf(b); kept != closed || outputs != oneIf(!closed) {
			t.Errorf("input kept: %t, outputs: %d", kept, outputs)
		}
	})
}

func TestRoom_CloseWaitsForThePublishBeforeIt(t *testing.T) {
	t.Parallel()
	task := (&amqp.QueueDeclare{Queue: "new", Durable: true}).Append(nil, 1) // the publish is held behind it
	for _, before := range [][]byte{nil, task} {
		withOutput(t, func(t *testing.T, b *Broker, k *client, _ *disk.MemoryFS) {
			taken := b.store.Hold(1 << 30)
			k.write((&amqp.ConnectionClose{}).Append(slices.Concat(before, output091()), 0))
			time.AfterFunc(time.Minute, taken.Release)
			k.skipTo(amqp.MethodConnectionCloseOk)
			if outputsOf(b) != 1 {
				t.Error("the close has dropped the message")
			}
		})
	}
}

// withOutput runs a test with the stream "out", and a message in the queue "in".
func withOutput(t *testing.T, test func(*testing.T, *Broker, *client, *disk.MemoryFS)) {
	fs := disk.NewMemoryFS()
	fs.Limit(roomyDisk)
	timed(t, Options{SegmentSize: 1 << 20, FS: fs}, func(t *testing.T, b *Broker, k *client) {
		limitStored(t, b, 1<<30)
		k.guest().stream("out").durable(1, "in", nil)
		k.publish(1, "", "in", persistent, "input")
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "out", Exchange: "amq.topic", RoutingKey: "out"})
		test(t, b, k, fs)
	})
}

func outputsOf(b *Broker) int { return int(b.vhost("/").queue("out").here().led.log.Stats().EndOffset) }

func hasInput(b *Broker, k *client, queue string) func() bool {
	return func() (found bool) {
		if b.vhost("/").queue(queue) != nil {
			_, found = k.get(1, queue, true)
		}
		return found
	}
}

// greet connects with a protocol, and sends its first frames.
func greet(b *Broker, p protocol.Protocol, frames []byte) net.Conn {
	mine, theirs := net.Pipe()
	b.start(theirs, p)
	go func() { _, _ = mine.Write(frames) }()
	return mine
}

// readForASecond returns what the broker has to say.
func readForASecond(nc net.Conn) []byte {
	_ = nc.SetReadDeadline(time.Now().Add(time.Second))
	got, _ := io.ReadAll(nc)
	_ = nc.SetReadDeadline(time.Time{})
	return got
}

func output091() []byte {
	header := amqp.AppendHeaderPayload(nil, 0, persistent)
	b := (&amqp.BasicPublish{RoutingKey: "out"}).Append(nil, 1)
	return slices.Concat(amqp.AppendFrameHeader(b, amqp.FrameHeader, 1, uint32(len(header))), header, []byte{amqp.FrameEnd})
}

func worker091(channel uint16, removal amqp.Method) func(*Broker, *client) roomWorker {
	return func(b *Broker, k *client) roomWorker {
		w := pipe(k.t, b)
		w.timeout = 0
		w.guest().channel(2)
		w.get(1, "in", false)
		return roomWorker{w.nc, removal.Append(output091(), channel), hasInput(b, k, "in")}
	}
}

func worker10(b *Broker, k *client) roomWorker {
	source := frame.Terminus{Kind: frame.KindSource, Address: "/queues/in"}
	target := frame.Terminus{Kind: frame.KindTarget, Address: "/queues/out"}
	f := frame.Append([]byte(frame.HeaderSASL), 0, frame.KindInit, types.Symbol("ANONYMOUS"))
	f = frame.Append(append(f, frame.HeaderAMQP...), 0, frame.KindOpen, "container")
	f = (&frame.Begin{IncomingWindow: 10, HandleMax: 1}).Append(f, 0)
	f = (&frame.Attach{Name: "in", Receiver: true, Source: source.Encode()}).Append(f, 0)
	f = (&frame.Attach{Name: "out", Handle: 1, Target: target.Encode()}).Append(f, 0)
	f = (&frame.Flow{IncomingWindow: 10, Handle: frame.Some(0), Credit: frame.Some(1)}).Append(f, 0)
	nc := greet(b, amqp10.Protocol(amqp10.Options{User: "guest", Password: "guest"}), f)
	readForASecond(nc)
	body := types.Append(types.AppendDescriptor(nil, types.SectionData), []byte("result"))
	f = (&frame.Transfer{Handle: 1, ID: frame.Some(0), Settled: true}).Append(nil, 0, body, nil)
	f = (&frame.Disposition{Receiver: true, Settled: true, State: frame.Accepted}).Append(f, 0)
	return roomWorker{nc, f, hasInput(b, k, "in")}
}

// workerMQTT takes the first byte of the PUBLISH.
func workerMQTT(publish byte) func(*Broker, *client) roomWorker {
	packet := func(first byte, rest string) []byte { return append([]byte{first, byte(len(rest))}, rest...) }
	return func(b *Broker, k *client) roomWorker {
		s := mqtt.Server{
			Vhost: "/", Exchange: "amq.topic", AnonymousUser: "guest", AnonymousPassword: "guest",
			MaxSessionExpiry: mqtt.Never, MaxConnectSize: 100, MaxPacketSize: 100,
		}
		connect, subscribe := packet(0x10, "\x00\x04MQTT\x04\x00\x00\x00\x00\x01w"), packet(0x82, "\x00\x01\x00\x02in\x01")
		nc := greet(b, s.Protocol(), slices.Concat(connect, subscribe))
		readForASecond(nc)
		k.publish(1, "amq.topic", "in", persistent, "input")
		_, id, _ := bytes.Cut(readForASecond(nc), []byte("in"))
		frames := slices.Concat(packet(publish, "\x00\x03out\x00\x02result"), packet(0x40, string(id[:2])))
		return roomWorker{nc, frames, hasInput(b, k, "mqtt-subscription-wqos1")}
	}
}

func workerSTOMP(send string) func(*Broker, *client) roomWorker {
	return func(b *Broker, k *client) roomWorker {
		p := stomp.Protocol(stomp.Options{User: "guest", Password: "guest", Vhost: "/", MaxFrameSize: stomp.DefaultMaxFrameSize})
		nc := greet(b, p, []byte("CONNECT\naccept-version:1.2\n\n\x00SUBSCRIBE\nid:s\ndestination:/amq/queue/in\nack:client\n\n\x00"))
		id := regexp.MustCompile("\nack:(.*)").FindSubmatch(readForASecond(nc))[1]
		return roomWorker{nc, []byte(send + "ACK\nid:" + string(id) + "\n\n\x00"), hasInput(b, k, "in")}
	}
}

// workerStream acknowledges by storing an offset.
func workerStream(b *Broker, _ *client) roomWorker {
	const zero, out = "\x00\x00\x00\x00", "\x00\x03out"
	command := func(key byte, fields string) []byte {
		return slices.Concat(binary.BigEndian.AppendUint32(nil, uint32(4+len(fields))), []byte{0, key, 0, 1}, []byte(fields))
	}
	nc := greet(b, new(stream.Server).Protocol(), slices.Concat(
		command(17, zero+zero), // PeerProperties
		command(18, zero),      // SaslHandshake
		command(19, zero+"\x00\x05PLAIN\x00\x00\x00\x0c\x00guest\x00guest"),
		command(20, zero+zero),              // Tune
		command(21, zero+"\x00\x01/"),       // Open
		command(1, zero+"\x01\x00\x00"+out), // DeclarePublisher
	))
	readForASecond(nc)
	publish, storeOffset := command(2, "\x01\x00\x00\x00\x01"+zero+zero+"\x00\x00\x00\x01r"), command(10, "\x00\x01w"+out+zero+zero)
	return roomWorker{nc, slices.Concat(publish, storeOffset), func() bool {
		_, stored := b.vhost("/").queue("out").here().led.log.Offset("w")
		return !stored
	}}
}

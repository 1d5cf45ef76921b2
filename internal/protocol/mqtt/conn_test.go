package mqtt

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/amqp"
	"amqpd/internal/protocol"
)

// packet joins the parts of a packet.
func packet(first byte, parts ...string) []byte {
	return setLength(append([]byte{first, 0}, strings.Join(parts, "")...), 1, 0)
}

func text(s string) string { return string(appendBinary(nil, s)) }

var (
	connectClean4      = packet(typeConnect, text("MQTT"), "\x04\x02\x00\x00", text("c"))
	connectPersistent4 = packet(typeConnect, text("MQTT"), "\x04\x00\x00\x00", text("c"))
)

func subscribe4(filter, qos string) []byte {
	return packet(typeSubscribe|flagsFixed, "\x00\x01", text(filter), qos)
}

// step sends packets, and checks what became durable and the types of the replies.
func (b *fakeBroker) step(input []byte, durable string, replies ...byte) {
	b.t.Helper()
	b.out, b.durable = nil, nil
	b.read(input)
	var got []byte
	for rest := b.out; len(rest) > 0; {
		_, size, _ := packetSize(rest)
		got, rest = append(got, rest[0]&typeMask), rest[size:]
	}
	if strings.Join(b.durable, " ") != durable || !bytes.Equal(got, replies) {
		b.t.Fatalf("%q made %v durable and got %x; want %q and %x", input, b.durable, got, durable, replies)
	}
}

func TestQoS2_OrderOfDurability(t *testing.T) {
	b := newFakeBroker(t, testServer())
	b.step(connectPersistent4, "", typeConnack)
	b.step(subscribe4("t", "\x02"), "table", typeSuback)
	first, second := packet(typePublish|4, text("t"), "\x00\x01"), packet(typePublish|4, text("t"), "\x00\x02")
	b.step(slices.Concat(first, second, first), "queues table", typePublish, typePublish, typePubrec, typePubrec, typePubrec)
	id := string(b.out[5:7])
	b.step(packet(typePubrel|flagsFixed, "\x00\x01"), "table", typePubcomp)
	b.step(packet(typePubrec, id), "table queues", typePubrel)
	b.step(packet(typePubcomp, id), "")
}

// A node that pauses refuses its clients, so their sessions must not expire meanwhile.
func TestState_OutlastsAnOutage(t *testing.T) {
	s := testServer()
	s.MaxSessionExpiry = 1
	b := newFakeBroker(t, s)
	b.step(connectPersistent4, "", typeConnack)
	b.codec.Close(amqp.ConnectionForced("pause_minority"))
	if left := b.stateExpires.Sub(protocol.Now()); left < stateRefresh {
		t.Errorf("the state expires in %s", left)
	}
}

// The client has released the second ID on another node, which this one has not heard from.
func TestQoS2_OutdatedStateHidesNoNewMessage(t *testing.T) {
	publish := func(id, payload string) []byte { return packet(typePublish|4, text("t"), id, payload) }
	before, b := newFakeBroker(t, testServer()), newFakeBroker(t, testServer())
	before.step(connectPersistent4, "", typeConnack)
	before.step(slices.Concat(publish("\x00\x01", "a"), publish("\x00\x02", "b")), "queues table", typePubrec, typePubrec)
	b.state = before.state
	b.step(connectPersistent4, "", typeConnack)
	b.step(publish("\x00\x01", "a"), "", typePubrec)
	b.step(publish("\x00\x02", "new"), "queues table", typePubrec)
	b.step(publish("\x00\x02", "new"), "", typePubrec)
}

// The client may have released the ID on a node that does not answer, and used it again for the same content.
func TestQoS2_StateInDoubtHidesNoMessage(t *testing.T) {
	publish := packet(typePublish|4, text("t"), "\x00\x01", "a")
	repeat := packet(typePublish|8|4, text("t"), "\x00\x01", "a")
	for _, when := range []string{"read", "stored again"} {
		before, b := newFakeBroker(t, testServer()), newFakeBroker(t, testServer())
		before.step(connectPersistent4, "", typeConnack)
		before.step(publish, "queues table", typePubrec)
		before.outdated, b.outdated = when != "read", when == "read"
		err := before.codec.leaveSession()
		if err != nil {
			t.Fatal(err)
		}
		b.state = before.state
		b.step(connectPersistent4, "", typeConnack)
		b.step(repeat, "queues table", typePubrec)
		b.step(repeat, "", typePubrec)
	}
}

func TestQoS2_FailedCommitIsNotAcknowledged(t *testing.T) {
	b := newFakeBroker(t, testServer())
	b.step(connectPersistent4, "", typeConnack)
	b.commitErr = amqp.PreconditionFailed(amqp.MethodTxCommit, "partial tx completion")
	b.step(slices.Concat(packet(typePublish|4, text("t"), "\x00\x01"), packet(typePingreq)), "queues")
	if state, _ := b.codec.server.readState(b.state); !b.closed || len(state.received) > 0 {
		t.Errorf("closed %v, with the packet IDs %v", b.closed, state.received)
	}
}

// Two messages whose numbers give the same packet ID are sent one after the other. A message that the queue
// delivers twice is sent once.
func TestQoS2_PacketIDInUse(t *testing.T) {
	b := newFakeBroker(t, testServer())
	b.read(slices.Concat(connectPersistent4, subscribe4("t", "\x02")))
	publish := func(id string, number uint64, replies ...byte) {
		b.codec.in.number = number - 1
		b.out = nil
		b.read(packet(typePublish|4, text("t"), id))
		if len(replies) == 0 && b.out[0] != typePubrec || len(replies) > 0 && b.out[0]&typeMask != replies[0] {
			t.Fatalf("message %d: got %x", number, b.out)
		}
	}
	publish("\x00\x01", 7, typePublish)
	publish("\x00\x02", 7)
	publish("\x00\x03", 7+persistentIDs)
	b.step(packet(typePubrec, "\x80\x07"), "table queues", typePubrel)
	b.step(packet(typePubcomp, "\x80\x07"), "", typePublish)
}

func TestRetainedPublishWaitsForTheTable(t *testing.T) {
	b := newFakeBroker(t, testServer())
	b.step(connectClean4, "", typeConnack)
	b.step(packet(typePublish|flagRetain, text("t"), "m"), "")
	b.step(slices.Concat(packet(typePublish|2|flagRetain, text("t"), "\x00\x01m"), packet(typePublish|2, text("t"), "\x00\x02m")),
		"table", typePuback, typePuback)
	if want := "\x40\x02\x00\x01\x40\x02\x00\x02"; string(b.out) != want {
		t.Errorf("got %q, want %q", b.out, want)
	}
}

func TestConfirmAfterTheSocketHasClosed(t *testing.T) {
	b := newFakeBroker(t, testServer())
	b.step(connectClean4, "", typeConnack)
	b.wait = func() error { return protocol.ErrHangUp }
	if _, err := b.codec.Decode(packet(typePublish|2, text("t"), "\x00\x07")); err == nil {
		t.Fatal("the connection goes on")
	}
	if got := b.codec.AppendConfirm(nil, confirmChannel, protocol.Confirm{First: 1, Last: 1}); string(got) != "\x40\x02\x00\x07" {
		t.Errorf("got %q", got)
	}
}

// The output drains while the reader waits in the broker, after the last step of a walk in its turn.
func TestRetainedWalkGoesOnAfterAWait(t *testing.T) {
	b := newFakeBroker(t, testServer())
	b.read(slices.Concat(connectClean4, packet(typePublish|flagRetain, text("r/1"), strings.Repeat("x", walkStep)),
		packet(typePublish|flagRetain, text("r/2"), "last"), subscribe4("t", "\x01"), packet(typePublish|2, text("t"), "\x00\x01")))
	b.wait = func() error {
		b.runPosted()
		return nil
	}
	b.step(slices.Concat(subscribe4("r/+", "\x00"), packet(typePuback, "\x00\x01")), "", typeSuback, typePublish, typePublish)
}

func TestUnsubscribeEndsRetainedWalk(t *testing.T) {
	b := newFakeBroker(t, testServer())
	b.read(slices.Concat(connectClean4, packet(typePublish|flagRetain, text("t"), "m")))
	b.step(slices.Concat(subscribe4("t", "\x00"), packet(typeUnsubscribe|flagsFixed, "\x00\x02", text("t")), subscribe4("t", "\x00")),
		"", typeSuback, typeUnsuback, typeSuback, typePublish)
}

func TestNackEndsAnOlderClientsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newFakeBroker(t, testServer())
		b.wait = func() error { return nil }
		b.read(slices.Concat(connectClean4, packet(typePublish|2, text("t"), "\x00\x01")))
		if got := b.codec.AppendConfirm(nil, confirmChannel, protocol.Confirm{First: 1, Last: 1, Nack: true}); got != nil {
			t.Errorf("got %q", got)
		}
		for _, closed := range []bool{false, true} {
			time.Sleep(resendAfter / 2)
			synctest.Wait()
			if b.runPosted(); b.closed != closed {
				t.Fatalf("closed is %v", b.closed)
			}
		}
	})
}

func TestPlainMessagesAllocateNothing(t *testing.T) {
	for _, version := range []string{"\x04\x02\x00\x00", "\x05\x02\x00\x00\x00"} {
		props := version[4:]
		for qos, id := range []string{"", "\x00\x01"} {
			b := newFakeBroker(t, testServer())
			b.read(packet(typeConnect, text("MQTT"), version, text("c")))
			b.read(packet(typeSubscribe|flagsFixed, "\x00\x01", props, text("a/+"), string(rune(qos))))
			publish, ack := packet(typePublish|byte(qos)<<1, text("a/b"), id, props, "payload"), packet(typePuback, id)
			allocations := testing.AllocsPerRun(100, func() {
				b.out = b.out[:0]
				if b.read(publish); qos == 1 {
					copy(ack[2:], b.out[7:])
					b.read(ack)
				}
			})
			if allocations > 0 || !bytes.Contains(b.out, []byte("payload")) {
				t.Errorf("version %d, QoS %d: %v allocations for %q", version[0], qos, allocations, b.out)
			}
		}
	}
}

// checkOutput fails unless out is whole packets, with valid topics and properties.
func checkOutput(t *testing.T, c *conn, out []byte) {
	for len(out) > 0 {
		head, size, err := packetSize(out)
		if err != nil || size == 0 || size > len(out) {
			t.Fatalf("the output ends with %q", out)
		}
		if r := (reader{b: out[head:size]}); out[0]&typeMask == typePublish {
			topic := r.text()
			if out[0]&6 != 0 {
				r.packetID()
			}
			if c.version == version5 {
				for list := (reader{b: r.take(r.varint())}); len(list.b) > 0; {
					if e := list.property(); list.err != nil || (inMessage|1<<propSubscriptionID)&(1<<e.id) == 0 {
						t.Fatalf("invalid properties in %q", out[:size])
					}
				}
			}
			if r.err != nil || !validTopic(topic) || size > c.maxOut {
				t.Fatalf("invalid PUBLISH %q", out[:size])
			}
		}
		out = out[size:]
	}
}

// Any input, in pieces of any size, gives valid output and valid calls of the broker.
func FuzzDecode(f *testing.F) {
	props := "\x01\x01\x02\x00\x00\x00\x09\x03" + text("text") + "\x08" + text("r.t") + "\x09" + text("\xff") + "\x26" + text("k") + text("v")
	props = string(rune(len(props))) + props
	connect5 := packet(typeConnect, text("MQTT"), "\x05\xEC\x00\x09", "\x08\x11\x00\x00\x00\x09\x21\x00\x02", text("c"), props, text("will"), text("gone"), text("v:u"), text("p"))
	f.Add(uint8(3), slices.Concat(connect5,
		packet(typePublish|2|flagRetain, text("a/b"), "\x00\x01", props, "kept"),
		packet(typeSubscribe|flagsFixed, "\x00\x01\x02\x0B\x05", text("a/#"), "\x0E", text("$share/g/a/+"), "\x01", text("a/*"), "\x00"),
		packet(typePublish|4, text("a/c"), "\x00\x02\x03\x23\x00\x01m"), packet(typePubrel|flagsFixed, "\x00\x02\x00\x00"),
		packet(typePuback, "\x00\x01"), packet(typeUnsubscribe|flagsFixed, "\x00\x03\x00", text("$share/g/a/+")),
		packet(typeDisconnect, "\x04\x05\x11\x00\x00\x00\x00")))
	f.Add(uint8(200), slices.Concat(connectClean4, subscribe4("#", "\x02"), packet(typePublish|4, text("spBv1.0/"+strings.Repeat("é", 130)), "\x00\x01m"),
		packet(typePubrec, "\x00\x01"), packet(typePubcomp, "\x00\x01"), packet(typePingreq)))
	f.Fuzz(func(t *testing.T, piece uint8, input []byte) {
		s := testServer()
		s.ExactTopics, s.Sparkplug = piece&1 != 0, piece&8 != 0
		b := newFakeBroker(t, s)
		used := 0
		for end := 0; end < len(input); {
			end = min(end+int(piece)+1, len(input))
			used += b.read(input[used:end])
		}
		b.Close(nil, 0)
		checkOutput(t, b.codec, b.out)
	})
}

// Any message that AMQP can publish becomes a valid packet.
func FuzzDelivery(f *testing.F) {
	own := amqp.Table{textField(ownTopic, "a"), {Key: ownUser, Value: amqp.ArrayOf(amqp.LongStr("k"), amqp.Long(1))}, {Key: ownQoS2, Value: amqp.Long(1)}}
	f.Add("a.#", amqp.AppendHeaderPayload(nil, 0, &amqp.PropertyList{
		ContentType: "\xff", Expiration: "5", Headers: amqp.Table{{Key: headerOwn, Value: amqp.TableOf(own)}, textField(headerResponseTopic, "#")},
	}))
	f.Add("", amqp.AppendHeaderPayload(nil, 0, &amqp.PropertyList{Headers: amqp.Table{{Key: "f", Value: amqp.Double(1.5)}}}))
	f.Fuzz(func(t *testing.T, key string, header []byte) {
		h, err := amqp.ParseHeader(header)
		if err == nil {
			_, err = amqp.ParseProperties(h.Flags, h.Props)
		}
		envelope, long := amqp.AppendEnvelope(nil, "amq.topic", key)
		if err != nil || long != nil {
			return
		}
		b := newFakeBroker(t, testServer())
		b.read(packet(typeConnect, text("MQTT"), "\x05\x02\x00\x00\x00", text("c")))
		d := protocol.Delivery{Message: protocol.Message{Envelope: envelope, Header: header}}
		checkOutput(t, b.codec, b.codec.AppendDelivery(nil, 0, &d))
	})
}

package mqtt

import (
	"bytes"
	"encoding/binary"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/refusal"
)

var (
	errBackendDown  = amqp.AccessRefused(0, "access to exchange 'x' refused for user 'u': the login backend did not answer").Because(amqp.CauseLoginBackend)
	errTokenExpired = amqp.AccessRefused(0, "access to exchange 'x' refused for user 'u': the token has expired").Because(amqp.CauseExpired)
	connectClean5   = packet(typeConnect, text("MQTT"), "\x05\x02\x00\x00\x00", text("c"))
)

// temporaryErrors has the broker's errors after which a client should return.
var temporaryErrors = []*amqp.Error{
	errBackendDown, errTokenExpired, protocol.ErrExpired, protocol.ErrSilent, amqp.InternalError(),
	amqp.AccessRefused(0, "access to topic '%s' refused for user 'u': the login backend did not answer", strings.Repeat("t", 1200)).Because(amqp.CauseLoginBackend),
	amqp.NotAllowed(0, "access to vhost '/' refused for user 'u': the login backend did not answer").Because(amqp.CauseLoginBackend),
	amqp.NotAllowed(0, "connection limit (1) is reached").Because(amqp.CauseLimit),
	amqp.AccessRefused(0, "queue 'q' in vhost '/' in exclusive use").Because(amqp.CauseExclusive),
	amqp.NotFound(0, "the queue's node went down").Because(amqp.CauseUnavailable),
	amqp.PreconditionFailed(0, "delivery acknowledgement on channel 1 timed out").Because(amqp.CauseConsumerTimeout),
	amqp.PreconditionFailed(0, "partial tx completion").Because(amqp.CauseNacked),
	amqp.ConnectionForced("broker forced connection closure with reason 'shutdown'").Because(amqp.CauseShutdown),
	amqp.ConnectionForced("by an operator"),
}

func TestTemporaryRefusal_OfAConnect(t *testing.T) {
	for _, e := range temporaryErrors {
		why := refusal.Of(e).Reason
		if !why.Traits().Temporary {
			t.Errorf("%v is %s, which is not temporary", e, why)
		}
		want := []byte{3, byte(serverUnavailable)}
		if why == refusal.Limit { // as in RabbitMQ
			want = []byte{5, byte(quotaExceeded)}
		}
		for i, connect := range [][]byte{connectClean4, connectClean5} {
			b := newFakeBroker(t, testServer())
			b.openErr = e
			b.read(connect)
			_, lengthBytes := binary.Uvarint(b.out[1:])
			if b.out[2+lengthBytes] != want[i] {
				t.Errorf("%v gets %.4x, want the code %#x", e, b.out, want[i])
			}
		}
	}
}

// Before version 5, an acknowledgement cannot say that the message was dropped.
func TestTemporaryRefusal_OfAPublishIsNotAcknowledged(t *testing.T) {
	s := testServer()
	s.KeepUnauthorized = true
	for _, e := range temporaryErrors {
		for _, qos := range []byte{1, 2} {
			b := newFakeBroker(t, s)
			b.step(connectClean4, "", typeConnack)
			b.out = nil
			b.wait = func() error { return e }
			b.read(packet(typePublish|qos<<1, text("t"), "\x00\x01"))
			if len(b.out) > 0 || !b.closed {
				t.Errorf("%v with QoS %d gets %x; closed: %t", e, qos, b.out, b.closed)
			}
		}
	}
}

// Clients repeat a subscription only after they have reconnected.
func TestTemporaryRefusal_OfASubscriptionDisconnects(t *testing.T) {
	s := testServer()
	s.KeepUnauthorized = true
	for e, want := range map[*amqp.Error]reason{errBackendDown: serverBusy, errTokenExpired: maximumConnectTime} {
		b := newFakeBroker(t, s)
		b.step(connectClean5, "", typeConnack)
		b.createErr = e
		b.step(packet(typeSubscribe|flagsFixed, "\x00\x01\x00", text("t"), "\x02"), "", typeSuback, typeDisconnect)
		got := []byte{b.out[5], b.out[8]}
		if !bytes.Equal(got, []byte{byte(unspecifiedError), byte(want)}) {
			t.Errorf("%v gets the codes %x", e, got)
		}
	}
}

func TestTemporaryRefusal_DoesNotDependOnTheTopic(t *testing.T) {
	e := amqp.AccessRefused(0, "access to topic '%s' refused for user 'u'", "a' backend did not")
	if !isForbidden(e) {
		t.Errorf("%v counts as temporary", e)
	}
}

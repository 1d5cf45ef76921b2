package upgrade

import (
	"bytes"
	"testing"

	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/native"
	"amqpd/test/node"
)

// subscriptions returns the sources of an unshared and a shared durable subscription of JMS.
func subscriptions() []frame.Terminus {
	unshared := frame.Terminus{
		Kind: frame.KindSource, Address: "news", Capabilities: []string{"topic"},
		Durable: 1, Expiry: "never", Filter: native.Selector("size > 3"),
	}
	shared := unshared
	shared.Capabilities = []string{"topic", "shared", "global"}
	return []frame.Terminus{unshared, shared}
}

// fillAMQP10 leaves messages of AMQP 1.0 in a quorum queue and in the subscriptions.
func fillAMQP10(t *testing.T, n *node.Node) {
	n.DeclareQueuesOfType("quorum", []string{"native"})
	native.Put(t, n.Addr, "/queues/native", native.Bare("exact"))
	for _, source := range subscriptions() {
		native.Receive(t, n.Addr, source, 0)
	}
	native.Put(t, n.Addr, "/topic/news", native.Bare("before"))
}

// sameAMQP10 checks that the messages of fillAMQP10 have their exact bytes, and that the subscriptions collect and
// select messages before their clients return.
func sameAMQP10(t *testing.T, n *node.Node) {
	t.Helper()
	expect := func(got []byte, text string) {
		t.Helper()
		if !bytes.HasSuffix(got, native.Bare(text)) {
			t.Errorf("got %q, want the message %q", got, text)
		}
	}
	expect(native.Take(t, n.Addr, "/queues/native"), "exact")
	outcome, err := native.Send(n.Addr, "/topic/news", native.Bare("no"))
	if outcome != frame.KindReleased {
		t.Errorf("a message that no subscription selects has the outcome %#x: %v", outcome, err)
	}
	native.Put(t, n.Addr, "/topic/news", native.Bare("after"))
	for _, source := range subscriptions() {
		got := native.Receive(t, n.Addr, source, 2)
		expect(got[0], "before")
		expect(got[1], "after")
	}
}

// hasOriginalBytes reports whether a stored message has the footer of native.Bare, which AMQP 0-9-1 cannot express.
func hasOriginalBytes(stored []byte) bool {
	return bytes.Contains(stored, native.Section(amqp10.SectionFooter, amqp10.Map{amqp10.Symbol("x-sum"), uint8(1)}))
}

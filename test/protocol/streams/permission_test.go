package streams

import (
	"fmt"
	"net/http"
	"testing"

	"amqpd/test/node"
)

func permit(n *node.Node, write, read string) {
	n.Ask(http.MethodPut, "/api/permissions/%2F/guest", fmt.Sprintf(`{"configure":".*","write":%q,"read":%q}`, write, read))
}

func TestPermission_RenewedPasswordEndsWhatLacksIt(t *testing.T) {
	n := amqpd.Start(t, listen...)
	c := dial(t, addressOf(t, n, ""))
	for i, stream := range []string{"kept", "written", "read"} {
		c.call(create, stream, uint32(0))
		c.call(declarePublisher, uint8(i), "", stream)
	}
	c.subscribeAt("read")
	permit(n, "kept|read", "^$")
	plain := []byte("\x00guest\x00guest")
	c.call(saslAuthenticate, "PLAIN", uint32(len(plain)), plain)
	for _, want := range []string{"read", "written"} {
		if got := string(c.expect(metadataUpdate)[4:]); got != want {
			t.Errorf("stream %q has ended, want %q", got, want)
		}
	}
	c.fill(newBatch(10, 100), 0, 10, 10)
}

// A publisher outlasts the loss of its permission. A named one ends once it can be declared again, and leaves no gap.
func TestPermission_TakenAndGivenBack(t *testing.T) {
	n := amqpd.Start(t, listen...)
	for _, name := range []string{"", "named"} {
		c, stream, load := dial(t, addressOf(t, n, "")), "s"+name, newBatch(10, 100)
		c.call(create, stream, uint32(0))
		c.call(declarePublisher, uint8(0), name, stream)
		c.fill(load, 0, 10, 10)
		permit(n, "^$", ".*")
		for _, first := range []int{10, 20} {
			c.write(load.from(first))
			c.expect(publishError)
		}
		permit(n, ".*", ".*")
		if name != "" {
			c.write(load.from(30))
			c.expect(publishError)
			c.expect(metadataUpdate)
			c.call(declarePublisher, uint8(0), name, stream)
		}
		c.fill(load, 10, 40, 10)
		c.subscribeAt(stream)
		c.read(0, 40)
	}
}

// The Java client would take such a refusal during its recovery as final.
func TestQuota_RefusesNoSubscription(t *testing.T) {
	n := amqpd.Start(t, append(listen, "--max-stream-names-memory=1", "--max-subscriptions-memory=1")...)
	address := addressOf(t, n, "")
	c := dial(t, address)
	c.call(create, "s", uint32(0))
	for id := range 256 {
		c.call(subscribe, uint8(id), "s", uint16(1), uint16(1))
	}
	dial(t, address).subscribeAt("s", "single-active-consumer", "true", "name", "group")
}

func TestPermission_RevokedReadStopsASubscriptionUntilItReturns(t *testing.T) {
	n := amqpd.Start(t, listen...)
	c, load := dial(t, addressOf(t, n, "")), newBatch(10, 100)
	c.call(create, "s", uint32(0))
	c.call(declarePublisher, uint8(0), "", "s")
	c.subscribeAt("s")
	permit(n, ".*", "^$")
	c.fill(load, 0, 10, 10) // a delivery in place of a confirm would fail this
	c.fill(load, 10, 20, 10)
	permit(n, ".*", ".*")
	c.read(0, 20)
}

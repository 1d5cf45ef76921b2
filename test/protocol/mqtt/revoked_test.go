package mqtt

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"

	"amqpd/test/internal/must"
)

// A subscription with QoS 0 has no queue, so its messages are dropped meanwhile. Those of QoS 1 wait.
func TestRevokedRead_StopsDeliveriesUntilItReturns(t *testing.T) {
	t.Parallel()
	n, address := start(t)
	publisher := dial(t, address, hello{id: "publisher"})
	for qos := range 2 {
		addUser(n, "device", "%2F", everything)
		c := dial(t, address, hello{id: fmt.Sprint("d", qos), user: "device", password: "secret"}).subscribe("t", qos)
		n.Ask(http.MethodDelete, "/api/permissions/%2F/device", "")
		publisher.publish(message{topic: "t", qos: 1, payload: "during"})
		c.quiet()
		addUser(n, "device", "%2F", everything)
		publisher.publish(message{topic: "t", qos: 1, payload: "after"})
		if qos == 1 {
			c.receive("during")
		}
		c.receive("after")
		c.bye()
	}
}

// connectOverWebSocket sends a CONNECT in one WebSocket frame, and returns the reason code of the CONNACK.
func connectOverWebSocket(t *testing.T, address string, h hello) byte {
	conn, err := net.Dial("tcp", address)
	must.OK(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	_, err = io.WriteString(conn, "GET /ws HTTP/1.1\r\nHost: localhost\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"+
		"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: k\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n")
	must.OK(t, err)
	in := bufio.NewReader(conn)
	answer, err := http.ReadResponse(in, nil)
	must.OK(t, err)
	defer answer.Body.Close()
	connect := h.packet()
	header := []byte{0x82, 0x80 | 126, byte(len(connect) >> 8), byte(len(connect)), 0, 0, 0, 0} // the mask is all zeros
	if len(connect) < 126 {
		header = []byte{0x82, 0x80 | byte(len(connect)), 0, 0, 0, 0}
	}
	_, err = conn.Write(append(header, connect...))
	must.OK(t, err)
	var start [6]byte // the header of the frame, and the CONNACK up to its reason code
	_, err = io.ReadFull(in, start[:])
	must.OK(t, err)
	return start[5]
}

func TestWebSocket_WillObeysClosingAndTheQuota(t *testing.T) {
	t.Parallel()
	n, address := start(t, "--web-mqtt-listen=127.0.0.1:0")
	web := addressOf(t, n, "http/web-mqtt")
	same(t, "the login", connectOverWebSocket(t, web, hello{id: "web", will: &message{topic: "will", qos: 1, retain: true, payload: "gone"}}), 0)
	n.Ask(http.MethodPut, "/api/closed", "{}")
	n.Ask(http.MethodDelete, "/api/closed", "")
	dial(t, address, hello{id: "watcher"}).subscribe("will", 1).quiet()

	n.Ask(http.MethodPut, "/api/vhost-limits/%2F/max-stored-bytes", `{"value":10000}`)
	large := string(make([]byte, 20_000))
	dial(t, address, hello{id: "filler"}).publish(message{topic: "t", qos: 1, retain: true, payload: large})
	must.Eventually(t, "a large will is refused", func() bool {
		return connectOverWebSocket(t, web, hello{id: "large", will: &message{topic: "will", payload: large}}) == 0x97
	})
}

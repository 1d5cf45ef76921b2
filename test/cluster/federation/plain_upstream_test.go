package federation

import (
	"bytes"
	"io"
	"net"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// A RabbitMQ without the plugin has no x-federation-upstream. The link then counts hops itself.
func TestUpstreamWithoutTheExchangeType(t *testing.T) {
	up, down := start(t, "up"), start(t, "down")
	up.Addr = withoutTheExchangeType(t, up.Addr)
	wire := outage(t, up, down)
	far, hop := up.Channel(), amqp.Table{"x-received-from": []any{amqp.Table{"cluster-name": "elsewhere"}}}
	must.OK(t, far.Publish("x", "k", false, false, amqp.Publishing{Headers: hop}))
	must.Await(t, func() (bool, any) { q := inspect(t, far, backlog); return q.Messages == 2, q })
	wire.Redirect(up.Addr)
	flows(t, up, down)
}

// withoutTheExchangeType returns the address of a proxy that misspells x-federation-upstream, so that the node behind it does not
// know the type.
func withoutTheExchangeType(t *testing.T, address string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.OK(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go misspell(client, address)
		}
	}()
	return listener.Addr().String()
}

// misspell serves one client of that proxy. A declare is short and awaits its reply, so it arrives in one read.
func misspell(client net.Conn, address string) {
	defer client.Close()
	server, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	defer server.Close()
	go func() {
		_, _ = io.Copy(client, server)
		_ = client.Close()
	}()
	buffer := make([]byte, 64<<10)
	for {
		n, err := client.Read(buffer)
		if err != nil {
			return
		}
		_, _ = server.Write(bytes.ReplaceAll(buffer[:n], []byte("x-federation-upstream"), []byte("x-federation-upstreaX")))
	}
}

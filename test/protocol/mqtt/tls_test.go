package mqtt

import (
	"bufio"
	"crypto/tls"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"amqpd/test/internal/certs"
	"amqpd/test/internal/must"
)

// The certificate names the user, the client ID and the virtual host. The settings come from a rabbitmq.conf.
func TestLoginByCertificate(t *testing.T) {
	id := certs.Issue(t, nil, "device", "lamp") // serves as CA, server and client
	file, config := id.File, id.Config()
	config.ServerName = "lamp"
	conf := filepath.Join(t.TempDir(), "rabbitmq.conf")
	if err := os.WriteFile(conf, []byte(`
ssl_options.certfile = `+file+`
ssl_options.keyfile = `+file+`
ssl_options.cacertfile = `+file+`
ssl_options.verify = verify_peer
ssl_cert_login_from = common_name
mqtt.listeners.ssl.default = 127.0.0.1:0
mqtt.ssl_cert_login = true
mqtt.ssl_cert_client_id_from = subject_alternative_name
mqtt.subscription_ttl = 1800000
mqtt.message_interceptors.incoming.set_client_id_annotation.enabled = true
`), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("RABBITMQ_CONFIG_FILE", conf)
	n, _ := start(t)
	n.Ask(http.MethodPut, "/api/vhosts/factory", "")
	addUser(n, "device", "factory", everything)
	n.Ask(http.MethodPut, "/api/global-parameters/mqtt_default_vhosts", `{"value":{"CN=device":"factory"}}`)
	n.Ask(http.MethodPut, "/api/queues/factory/all", `{"durable":true}`)
	n.Ask(http.MethodPost, "/api/bindings/factory/e/amq.topic/q/all", `{"routing_key":"#"}`)
	secure := func(h hello, code int) (*client, []byte) {
		c := dialRaw(t, addressOf(t, n, "mqtt/ssl"))
		c.conn = tls.Client(c.conn, config)
		c.in = bufio.NewReader(c.conn)
		c.send(h.packet())
		return c, c.expect(connack, 0, code)
	}
	secure(hello{id: "another"}, 0x85)
	c, accepted := secure(hello{id: "lamp", expiry: 9999}, 0)
	same(t, "expiry", string(accepted[len(accepted)-5:]), string(encode(0x11, uint32(1800))))
	c.subscribe("t", 1).send(c.packetOf(message{topic: "t", payload: "m", props: props{0x26, "x-opt-mqtt-client-id", "forged"}}))
	c.receive("m")

	var got []struct {
		Properties struct{ Headers map[string]any }
	}
	must.Eventually(t, "the message", func() bool {
		decode(t, n.Ask(http.MethodPost, "/api/queues/factory/all/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`), &got)
		return len(got) == 1
	})
	same(t, "header", got[0].Properties.Headers["x-opt-mqtt-client-id"], any("lamp"))
}

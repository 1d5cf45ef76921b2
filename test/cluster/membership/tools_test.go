package membership

import (
	"fmt"
	"net/http"
	"testing"

	"amqpd/test/internal/certs"
	"amqpd/test/internal/must"
)

// What provisioning tools and RabbitMQ's manual expect of a node.
func TestTools(t *testing.T) {
	t.Parallel()
	id := certs.Loopback(t)
	n := amqpd.Start(t, "--amqps-listen", "127.0.0.1:0", "--tls-cert", id.File, "--tls-key", id.File, "--shovel-min-lifetime", "0")
	ctl := func(args ...string) {
		t.Helper()
		if out, code := amqpd.Run(t, append([]string{"ctl", "--data-dir", n.Data()}, args...)...); code != 0 {
			t.Fatalf("%v: %s", args, out)
		}
	}
	n.AwaitLog("started TLS (SSL) listener on 127.0.0.1:")

	n.Ask("PUT", "/api/users/u", `{"tags":"monitoring,protected"}`)
	for _, r := range [][3]string{{"PUT", "u", `{"tags":""}`}, {"DELETE", "u", ""}, {"POST", "bulk-delete", `{"users":["u"]}`}} {
		if status, text := n.Request(r[0], "/api/users/"+r[1], r[2]); status != http.StatusBadRequest {
			t.Errorf("%v of a protected user: %d %s", r, status, text)
		}
	}
	ctl("set_user_tags", "u", "protected")
	ctl("delete_user", "u")

	const shovel = `{"value":{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"a","dest-queue":"b",%s}}`
	n.Ask("PUT", "/api/parameters/shovel/%2F/s", fmt.Sprintf(shovel, `"src-consumer-name":"mover"`))
	n.Shows("/api/consumers", `"consumer_tag":"mover"`)
	n.Ask("PUT", "/api/parameters/shovel/%2F/s", fmt.Sprintf(shovel, `"src-delete-after-duration":1`))
	n.Shows("/api/parameters/shovel", `^\[\]`)

	_, err := n.Channel().QueueDeclare("own", false, false, true, false, nil)
	must.OK(t, err)
	n.Shows("/api/users/guest/queues?columns=name", `^\[{"name":"own"}\]`)

	ctl("set_vm_memory_high_watermark", "0")
	n.Shows("/api/nodes", `"mem_alarm":true`)
}

package shovel

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/message/amqp10"
	"amqpd/test/internal/certs"
	"amqpd/test/internal/must"
	"amqpd/test/internal/native"
	"amqpd/test/internal/proxy"
	"amqpd/test/node"
)

// over10 adds the keys that make some sides of a shovel speak AMQP 1.0 to its usual queues.
func over10(name, sides string, keys object) object {
	all := object{}
	for side, suffix := range map[string]string{"src": ".in", "dest": ".out"} {
		if strings.Contains(sides, side) {
			all[side+"-protocol"], all[side+"-queue"], all[side+"-address"] = "amqp10", nil, "/queues/"+name+suffix
		}
	}
	maps.Copy(all, keys)
	return all
}

// TestShovel_AMQP10 has its queues on another broker if LINK_PEER has its addresses, as in host:5672,host:15672.
func TestShovel_AMQP10(t *testing.T) {
	t.Parallel()
	runner := startSite(t)
	far := runner.Node
	if addr, http, given := strings.Cut(os.Getenv("LINK_PEER"), ","); given {
		far = node.Remote(t, addr, http)
	}
	cases := maps.Clone(cases10)
	for _, sides := range []string{"src", "dest", "src+dest"} {
		for _, mode := range []string{"on-confirm", "on-publish", "no-ack"} {
			cases[sides+"-"+mode] = func(c case10) {
				c.far.send("", c.in, 0, 2500) // more than any first credit
				c.start(sides, object{"ack-mode": mode})
				c.far.expect(c.out, 0, 2500)
				c.awaitStatus(c.name, "is done", func(st shovelStatus) bool { return st.Forwarded == 2500 })
			}
		}
	}
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := case10{site{runner.Node, t}, site{far, t}, name, name + ".in", name + ".out"}
			for _, queue := range []string{c.in, c.out} {
				c.redeclare(queue, nil)
			}
			run(c)
			c.Request("DELETE", "/api/parameters/shovel/%2F/"+name, "")
		})
	}
}

type case10 struct {
	site
	far           site
	name, in, out string
}

func (c case10) redeclare(queue string, arguments amqp.Table) {
	c.far.Request("DELETE", "/api/queues/%2F/"+queue, "")
	c.far.queue(queue, arguments)
}

func (c case10) start(sides string, keys object) {
	all := object{"src-uri": "amqp://" + c.far.Addr, "dest-uri": "amqp://guest:guest@" + c.far.Addr + "?hostname=vhost:/"}
	maps.Copy(all, keys)
	c.shovel(c.name, over10(c.name, sides, all))
}

func (c case10) awaitBlocked() {
	c.awaitStatus(c.name, "is blocked", func(st shovelStatus) bool { return st.Blocked == "blocked" })
}

var cases10 = map[string]func(case10){
	"bytes": func(c case10) {
		c.start("src dest", object{"dest-add-forward-headers": true, "dest-add-timestamp-header": true})
		for _, size := range []int{1, 1 << 20} {
			bare := native.Bare(strings.Repeat("x", size))
			native.Put(c.t, c.far.Addr, "/queues/"+c.in, bare)
			got := native.Take(c.t, c.far.Addr, "/queues/"+c.out)
			var m amqp10.Message
			must.OK(c.t, m.Parse(got))
			if !bytes.HasSuffix(got, bare) || string(m.Annotation("x-opt-shovel-name").Data) != c.name || m.Annotation("x-opt-shovelled-timestamp").Signed() == 0 {
				c.t.Errorf("got %.500q", got)
			}
		}
	},
	"overlay": func(c case10) {
		c.start("dest", object{
			"dest-properties": object{"content_type": "a/b", "creation_time": 5000, "colour": "red"}, "dest-application-properties": object{"a": 2},
			"dest-message-annotations": object{"x-note": "new"},
		})
		c.AwaitLog("[dest-properties.colour]")
		c.far.publish("", c.in, amqp.Publishing{MessageId: "id", ContentType: "old", Headers: amqp.Table{"a": 1, "b": 3, "x-note": "old"}})
		d := c.far.take(c.out, 1)[0]
		if got := fmt.Sprintln(d.MessageId, d.ContentType, d.Timestamp.Unix(), d.Headers["a"], d.Headers["b"], d.Headers["x-note"]); got != "id a/b 5 2 3 new\n" {
			c.t.Error(got)
		}
	},
	"beyond-16-bits": func(c case10) {
		c.far.send("", c.in, 0, 66_010)
		c.start("src dest", object{"src-delete-after": 66_000, "src-prefetch-count": 0})
		c.far.awaitReady(c.out, 66_000)
		c.awaitGone(c.name)
		c.far.expect(c.in, 66_000, 66_010)
	},
	"unroutable": func(c case10) {
		c.start("src dest", object{"dest-address": "/exchanges/amq.direct/" + c.name})
		c.far.send("", c.in, 0, 1)
		c.awaitBlocked()
		c.far.Ask("POST", "/api/bindings/%2F/e/amq.direct/q/"+c.out, `{"routing_key":"`+c.name+`"}`)
		c.far.expect(c.out, 0, 1)
	},
	"full": func(c case10) {
		c.redeclare(c.out, amqp.Table{"x-max-length": 5, "x-overflow": "reject-publish"})
		c.far.send("", c.in, 0, 10)
		c.start("src dest", nil)
		c.awaitBlocked()
		c.far.audit(c.out, 0, 10)
	},
	"deleted": func(c case10) {
		c.start("src dest", nil)
		for _, queue := range []string{c.in, c.out} {
			c.awaitRunning(c.name)
			c.far.Ask("DELETE", "/api/queues/%2F/"+queue, "")
			c.far.send("", c.in, 0, 1)
			c.awaitStatus(c.name, "notices", func(st shovelStatus) bool {
				return strings.Contains(st.Reason, "not-found") || st.Blocked == "blocked" // RabbitMQ only releases
			})
			c.far.queue(queue, nil)
		}
		c.far.expect(c.out, 0, 1)
	},
	"stream": func(c case10) {
		stream := amqp.Table{"x-queue-type": "stream"}
		c.redeclare(c.in, stream)
		in := proxy.New(c.t, c.far.Addr)
		c.far.send("", c.in, 0, 10)
		c.start("src dest", object{"src-uri": in.URI(), "src-consumer-args": object{"x-stream-offset": "first"}})
		c.awaitStatus(c.name, "is done", func(st shovelStatus) bool { return st.Forwarded == 10 })
		in.Cut()
		c.far.send("", c.in, 10, 20)
		c.far.expect(c.out, 0, 20)
	},
	"tls": func(c case10) {
		ca := certs.Issue(c.t, nil, "ca")
		secure := proxy.Options{TLS: certs.Issue(c.t, ca, "far", "far.test").Config()}.New(c.t, c.far.Addr)
		uri := "amqps://" + secure.Addr + "/%2F?server_name_indication=far.test&cacertfile=" + ca.File
		c.start("src dest", object{"src-uri": uri, "dest-uri": uri})
		c.far.send("", c.in, 0, 10)
		c.far.expect(c.out, 0, 10)
	},
	"selector": func(c case10) {
		if c.far.Node != c.Node {
			c.t.Skip("the other broker may have no selectors")
		}
		selects := object{"x-selector": "n = 2"}
		c.start("src", object{"src-consumer-args": selects, "src-address": "/management", "reconnect-delay": 0}) // it takes no filters
		c.awaitReason(c.name, "does not obey x-selector")
		for n := range 3 {
			c.far.publish("", c.in, amqp.Publishing{Headers: amqp.Table{"n": n}})
		}
		c.start("src", object{"src-consumer-args": selects})
		if got := fmt.Sprint(c.far.take(c.out, 1)[0].Headers["n"]); got != "2" {
			c.t.Errorf("message %s was moved", got)
		}
	},
	"login": func(c case10) {
		c.start("src", object{"src-uri": "amqp://guest:wrong@" + c.far.Addr, "reconnect-delay": 0})
		c.awaitReason(c.name, "refused the login")
	},
}

func TestShovel_StaticAMQP10(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must.OK(t, os.WriteFile(filepath.Join(dir, "advanced.config"), []byte(`[{rabbitmq_shovel, [{shovels, [{s, [
		{source, [{protocol, amqp10}, {uris, ["amqp://"]}, {source_address, <<"in">>}]},
		{destination, [{protocol, amqp10}, {uris, ["amqp://"]}, {target_address, <<"out">>}, {properties, [{content_type, <<"a/b">>}]},
			{application_properties, [{<<"k">>, <<"v">>}]}, {message_annotations, [{<<"x-k">>, <<"w">>}]}]}]}]}]}].`), 0o600))
	s := startSite(t, "--config", dir)
	s.awaitRunning("s")
	if status := s.Ask("GET", "/api/shovels", ""); !bytes.Contains(status, []byte(`"dest_address":"out"`)) {
		t.Errorf("the status is %s", status)
	}
	s.send("", "in", 0, 1)
	d := s.take("out", 1)[0]
	if got := []any{d.ContentType, d.Headers["k"], d.Headers["x-k"]}; !slices.Equal(got, []any{"a/b", "v", "w"}) {
		t.Error(got)
	}
}

func TestLedger_AMQP10(t *testing.T) {
	t.Parallel()
	src, dest := startSite(t), startSite(t)
	src.queue("s.in", nil)
	dest.queue("s.out", nil)
	runLedger(t, src, dest, "src dest")
}

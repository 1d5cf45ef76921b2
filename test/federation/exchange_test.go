package federation

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// backlog is the queue that the site "down" has upstream for its exchange x.
const backlog = "federation: x -> down"

func TestExchange_OnTheWire(t *testing.T) {
	t.Parallel()
	up, down := start(t, "up"), start(t, "down")
	wire := newCable(t, up.Addr)
	local := down.subscribe("q", "a.*", nil)
	down.upstream("u", wire.uri, `,"expires":3600000,"message-ttl":600000,"queue-type":"quorum"`)
	down.federate("^x$")
	link := down.running(1)[0]

	b := up.bound("a.*")[0]
	from, _ := json.Marshal(b.Arguments)
	if want := `{"x-bound-from":[{"cluster-name":"down","exchange":"/:x B","hops":1,"vhost":"/"}]}`; b.Destination != backlog+" B" || string(from) != want {
		t.Errorf("the binding is %+v", b)
	}
	q := get[struct{ Arguments map[string]any }](up, "/api/queues/%2F/federation%3A%20x%20-%3E%20down")
	if want := "map[x-expires:3.6e+06 x-internal-purpose:federation x-message-ttl:600000 x-queue-type:quorum]"; fmt.Sprint(q.Arguments) != want {
		t.Errorf("the queue has %v", q.Arguments)
	}

	far := up.Channel()
	must(t, far.Publish("x", "a.1", false, false, amqp.Publishing{UserId: "guest", Headers: amqp.Table{"h": "v"}}))
	d := next(t, local, "q")
	want := amqp.Table{"h": "v", "x-received-from": []any{amqp.Table{
		"uri": link.URI, "exchange": "x", "redelivered": false, "cluster-name": "up", "vhost": "/",
	}}}
	if d.RoutingKey != "a.1" || d.UserId != "" || !reflect.DeepEqual(d.Headers, want) || strings.Contains(link.URI, "guest") {
		t.Errorf("got %+v through %+v", d, link)
	}

	// Two queues share a binding, which goes with the last of them. A forged x-bound-from harms no other.
	down.subscribe("r", "b", nil)
	down.subscribe("s", "b", nil)
	for _, forged := range []any{[]any{int32(1)}, []any{amqp.Table{"hops": int64(-1 << 63)}}} {
		must(t, local.QueueBind("q", "forged", "x", false, amqp.Table{"x-bound-from": forged}))
	}
	down.Ask("DELETE", "/api/queues/%2F/r", "")
	must(t, local.QueueBind("q", "c", "x", false, nil))
	up.bound("a.*", "b", "c")
	down.Ask("DELETE", "/api/queues/%2F/s", "")
	up.bound("a.*", "c")

	// An outage keeps the messages, and drops the bindings that went away.
	wire.cut("")
	eventually(t, func() (bool, any) {
		list := get[[]status](down, "/api/federation-links/state/down")
		return len(list) == 1 && list[0].Error != "", list
	})
	must(t, local.QueueUnbind("q", "c", "x", nil))
	publish(t, far, "x", "a.2", "kept")
	wire.cut(up.Addr)
	if d := next(t, local, "q"); string(d.Body) != "kept" {
		t.Errorf("got %q", d.Body)
	}
	down.running(1)
	if b := up.bound("a.*")[0]; b.Destination != backlog+" A" || up.has("exchanges", backlog+" B") {
		t.Errorf("after a reconnect the binding is %+v", b)
	}

	// A restart finds both exchanges, as after a crash halfway, and ends with one.
	must(t, far.ExchangeDeclare(backlog+" B", "fanout", true, false, true, false, nil))
	must(t, far.ExchangeBind(backlog+" B", "stale", "x", false, nil))
	down.Ask("DELETE", "/api/federation-links/vhost/%2F/"+link.ID+"/"+link.Node+"/restart", "")
	eventually(t, func() (bool, any) { return !up.has("exchanges", backlog+" A"), "A exists" })
	up.bound("a.*")

	// A stop keeps the queue, and removing the policy deletes nothing else.
	down.Stop()
	publish(t, far, "x", "a.3", "after a stop")
	down.Restart()
	if d := next(t, down.Channel(), "q"); string(d.Body) != "after a stop" {
		t.Errorf("got %q", d.Body)
	}
	down.Ask("DELETE", "/api/policies/%2F/fed", "")
	eventually(t, func() (bool, any) { return !up.has("queues", backlog), "the queue exists" })
	if up.bound(); len(down.links()) > 0 {
		t.Errorf("links remain: %+v", down.links())
	}
}

// expectOnce has the sites publish in rounds, and checks that each gets every message once. A duplicate
// or a loop would show in the next round.
func expectOnce(t *testing.T, sites ...site) {
	t.Helper()
	var channels []*amqp.Channel
	for _, s := range sites {
		channels = append(channels, s.Channel())
	}
	for round := range 3 {
		for i, ch := range channels {
			publish(t, ch, "x", "k", fmt.Sprint(round, " from ", i))
		}
		for i, ch := range channels {
			seen := map[string]bool{}
			for range sites {
				body := string(next(t, ch, "q").Body)
				if seen[body] || !strings.HasPrefix(body, fmt.Sprint(round)) {
					t.Fatalf("in round %d site %d got %q again", round, i, body)
				}
				seen[body] = true
			}
		}
	}
}

// The policies match everything, including what the links declare upstream.
func TestExchange_BothWays(t *testing.T) {
	t.Parallel()
	sites := []site{start(t, "a"), start(t, "b")}
	for i, s := range sites {
		s.subscribe("q", "k", nil)
		s.upstream("other", sites[1-i].uri(), `,"max-hops":5`)
		s.federate("^(x|federation.*|amq.rabbitmq.trace|)$")
	}
	for _, s := range sites {
		s.running(1)
		s.bound("k", "k")
	}
	expectOnce(t, sites...)
	for _, s := range sites {
		s.running(1)
	}
}

func TestExchange_Ring(t *testing.T) {
	t.Parallel()
	sites := []site{start(t, "a"), start(t, "b"), start(t, "c")}
	for i, s := range sites {
		s.subscribe("q", "k", nil)
		s.upstream("previous", sites[(i+1)%3].uri(), `,"max-hops":9`)
		s.federate("^x$")
	}
	for _, s := range sites {
		s.running(1)
		s.bound("k", "k", "k") // its own, and those of the two others
	}
	expectOnce(t, sites...)
}

func TestExchange_SetsPatternsAndVirtualHosts(t *testing.T) {
	t.Parallel()
	s := start(t, "down")
	for _, vhost := range []string{"v", "w"} {
		s.Ask("PUT", "/api/vhosts/"+vhost, "")
		s.Ask("PUT", "/api/exchanges/"+vhost+"/x", `{"type":"topic","durable":true}`)
		s.Ask("PUT", "/api/parameters/federation-upstream/"+vhost+"/u", `{"value":{"uri":"amqp://"}}`)
	}
	s.Ask("PUT", "/api/parameters/federation-upstream-set/v/set",
		`{"value":[{"upstream":"u","resource-cleanup-mode":"never"},{"upstream":"u","exchange":"y"},{"upstream":"missing"}]}`)
	s.Ask("PUT", "/api/policies/v/p", `{"pattern":"^x$","definition":{"federation-upstream-set":"set"}}`)
	s.Ask("PUT", "/api/policies/w/p", `{"pattern":"^x$","definition":{"federation-upstream-pattern":"^u"}}`)
	s.subscribe("q", "k", nil)
	s.upstream("u", "amqp://", `,"exchange":"z"`)
	s.federate("^x$")
	if s.running(4); !s.has("queues", "federation: z -> down:x") {
		t.Error("the queue for an exchange in the same virtual host has another name than RabbitMQ's")
	}
	s.Ask("DELETE", "/api/policies/%2F/fed", "")
	s.Ask("DELETE", "/api/parameters/federation-upstream/v/u", "")
	eventually(t, func() (bool, any) { return !s.has("queues", "federation: y -> down:v:x"), "the queue for y exists" })
	if l := s.running(1)[0]; l.Vhost != "w" || !s.has("queues", "federation: x -> down:v:x") || !s.has("exchanges", "y") {
		t.Errorf("too much was removed; the link is %+v", l)
	}
}

func TestUpstream_RightsAndPasswords(t *testing.T) {
	t.Parallel()
	s := start(t, "down")
	s.Ask("PUT", "/api/vhosts/private", "")
	s.Ask("PUT", "/api/users/maker", `{"password":"maker-password","tags":"policymaker"}`)
	s.Ask("PUT", "/api/permissions/%2F/maker", `{"configure":".*","write":".*","read":".*"}`)
	for uri, want := range map[string]int{`"amqp:///private"`: 400, `["amqp://","amqp://guest@/private"]`: 400, `"amqp://"`: 201} {
		if code := s.as("maker", "maker-password", "PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"uri":`+uri+`}}`); code != want {
			t.Errorf("%s: status %d, want %d", uri, code, want)
		}
	}
	s.subscribe("q", "k", nil)
	s.upstream("u", "amqp://guest:s3cret@"+s.Addr, `,"reconnect-delay":3600`)
	s.federate("^x$")
	eventually(t, func() (bool, any) { l := s.links(); return strings.Contains(l[0].Error, "ACCESS_REFUSED"), l })
	s.AwaitLog("federation link is down")
	listed, _ := binary.Run(t, "ctl", "--data-dir", s.Data(), "federation_status", "--only-down")
	if id := s.links()[0].ID; !strings.Contains(listed, id) {
		t.Errorf("federation_status prints %s", listed)
	} else if out, code := binary.Run(t, "ctl", "--data-dir", s.Data(), "restart_federation_link", id); code != 0 {
		t.Errorf("restart_federation_link exits with %d: %s", code, out)
	}
	_, refusal := s.Request("PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"uri":"amqp://u:s3cret@h:port"}}`)
	if all := s.Log() + listed + string(s.Ask("GET", "/api/links", "")) + string(refusal); strings.Contains(all, "s3cret") {
		t.Errorf("the password is shown: %s", all)
	}
}

// A full queue downstream must not drain the upstream.
func TestExchange_FullQueueLosesNothing(t *testing.T) {
	t.Parallel()
	up, down := start(t, "up"), start(t, "down")
	local := down.subscribe("q", "k", amqp.Table{"x-max-length": 2, "x-overflow": "reject-publish"})
	down.upstream("u", up.uri(), `,"prefetch-count":1`)
	down.federate("^x$")
	down.running(1)
	far := up.Channel()
	for i := range 5 {
		publish(t, far, "x", "k", fmt.Sprint(i))
	}
	eventually(t, func() (bool, any) {
		list := get[[]struct{ Blocked string }](down, "/api/links")
		return list[0].Blocked != "", list
	})
	for i := range 5 {
		if d := next(t, local, "q"); string(d.Body) != fmt.Sprint(i) {
			t.Fatalf("got %q, want %d", d.Body, i)
		}
	}
}

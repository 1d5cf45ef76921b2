package federation

import (
	"encoding/json"
	"fmt"
	"net/url"
	"reflect"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/proxy"
)

// backlog is the queue that the site "down" has upstream for its exchange x.
const backlog = "federation: x -> down"

// backlogHas waits until backlog has these arguments.
func (s site) backlogHas(arguments string) {
	s.t.Helper()
	must.Await(s.t, func() (bool, any) {
		var q struct{ Arguments map[string]any }
		_, text := s.Request("GET", "/api/queues/%2F/"+url.PathEscape(backlog), "")
		return json.Unmarshal(text, &q) == nil && fmt.Sprint(q.Arguments) == arguments, q
	})
}

func onTheWire(t *testing.T, sites []site) {
	up, down := sites[0], sites[1]
	wire := proxy.New(t, up.Addr)
	local := down.subscribe("q", "a.*", nil)
	down.upstream("u", wire.URI(), `,"expires":3600000,"message-ttl":600000,"queue-type":"quorum"`)
	down.federate("^x$")
	link := down.running(1)[0]

	b := up.bound("a.*")[0]
	from, _ := json.Marshal(b.Arguments)
	if want := `{"x-bound-from":[{"cluster-name":"down","exchange":"/:x B","hops":1,"vhost":"/"}]}`; b.Destination != backlog+" B" || string(from) != want {
		t.Errorf("the binding is %+v", b)
	}
	up.backlogHas("map[x-expires:3.6e+06 x-internal-purpose:federation x-message-ttl:600000 x-queue-type:quorum]")

	far := up.Channel()
	must.OK(t, far.Publish("x", "a.1", false, false, amqp.Publishing{UserId: "guest", Headers: amqp.Table{"h": "v"}}))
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
		if !down.isRabbit {
			must.OK(t, local.QueueBind("q", "forged", "x", false, amqp.Table{"x-bound-from": forged}))
		}
	}
	down.Ask("DELETE", "/api/queues/%2F/r", "")
	must.OK(t, local.QueueBind("q", "c", "x", false, nil))
	up.bound("a.*", "b", "c")
	down.Ask("DELETE", "/api/queues/%2F/s", "")
	up.bound("a.*", "c")

	// An outage keeps the messages, and drops the bindings that went away.
	wire.Redirect("")
	must.Await(t, func() (bool, any) {
		list := get[[]status](down, "/api/federation-links/state/down")
		return len(list) == 1 && list[0].Error != "", list
	})
	must.OK(t, local.QueueUnbind("q", "c", "x", nil))
	publish(t, far, "x", "a.2", "kept")
	wire.Redirect(up.Addr)
	if d := next(t, local, "q"); string(d.Body) != "kept" {
		t.Errorf("got %q", d.Body)
	}
	down.running(1)
	if b := up.bound("a.*")[0]; b.Destination != backlog+" A" || up.has("exchanges", backlog+" B") {
		t.Errorf("after a reconnect the binding is %+v", b)
	}

	// Removing the policy deletes the link's queue and exchange, and nothing else.
	down.Ask("DELETE", "/api/policies/%2F/fed", "")
	must.Await(t, func() (bool, any) {
		return !up.has("queues", backlog) && !up.has("exchanges", backlog+" A"), "they exist"
	})
	up.bound()
	down.running(0)
}

func TestExchange_RestartsKeepTheBacklog(t *testing.T) {
	t.Parallel()
	up, down := start(t, "up"), start(t, "down")
	down.subscribe("q", "a.*", nil)
	down.upstream("u", up.uri(), "")
	down.federate("^x$")
	link, far := down.running(1)[0], up.Channel()

	// A restart finds both exchanges, as after a crash halfway, and ends with one.
	must.OK(t, far.ExchangeDeclare(backlog+" A", "fanout", true, false, true, false, nil))
	must.OK(t, far.ExchangeBind(backlog+" A", "stale", "x", false, nil))
	down.Ask("DELETE", "/api/federation-links/vhost/%2F/"+link.ID+"/"+link.Node+"/restart", "")
	must.Await(t, func() (bool, any) { return !up.has("exchanges", backlog+" A"), "A exists" })
	up.bound("a.*")

	down.Stop()
	// An upstream with a plain fanout also queues what has made too many hops. The link drops that, and only that.
	must.OK(t, far.Publish("", backlog, false, false, amqp.Publishing{Headers: amqp.Table{"x-received-from": []any{amqp.Table{}}, "CC": []any{"q"}}}))
	publish(t, far, "x", "a.3", "after a stop")
	down.Restart()
	if d := next(t, down.Channel(), "q"); string(d.Body) != "after a stop" {
		t.Errorf("got %q", d.Body)
	}

	// Telegraf and other monitors read the link's channel.
	down.running(1)
	type channel struct{ Confirm bool }
	shown := get[[]struct {
		Connection string  `json:"local_connection"`
		Channel    channel `json:"local_channel"`
	}](down, "/api/federation-links")[0]
	if down.Ask("GET", "/api/connections/"+url.PathEscape(shown.Connection), ""); !shown.Channel.Confirm {
		t.Errorf("the status has %+v", shown)
	}
}

// outage federates x through a cable, cuts that, and leaves a message in the backlog.
func outage(t *testing.T, up, down site) *proxy.Proxy {
	t.Helper()
	wire := proxy.New(t, up.Addr)
	down.subscribe("q", "k", nil)
	down.upstream("u", wire.URI(), "")
	down.federate("^x$")
	down.running(1)
	up.bound("k")
	wire.Redirect("")
	far := up.Channel()
	must.Await(t, func() (bool, any) { q := inspect(t, far, backlog); return q.Consumers == 0, q })
	publish(t, far, "x", "k", "waiting")
	must.Await(t, func() (bool, any) { q := inspect(t, far, backlog); return q.Messages == 1, q })
	return wire
}

// flows waits for the message that outage has left, and for a new one.
func flows(t *testing.T, up, down site) {
	t.Helper()
	publish(t, up.Channel(), "x", "k", "new")
	local := down.Channel()
	if first, second := next(t, local, "q"), next(t, local, "q"); string(first.Body) != "waiting" || string(second.Body) != "new" {
		t.Errorf("got %q and %q", first.Body, second.Body)
	}
}

// The third site replaces the second, and has its name.
func takeOver(t *testing.T, sites []site) {
	up, old, heir := sites[0], sites[1], sites[2]
	outage(t, up, old)
	heir.rename("down")
	heir.subscribe("q", "k", nil)
	heir.upstream("u", up.uri(), "")
	heir.federate("^x$")
	heir.running(1)
	up.bound("k")
	flows(t, up, heir)
}

// A queue's arguments cannot change, so the link empties its queue and then replaces it.
func changedSettings(t *testing.T, sites []site) {
	up, down := sites[0], sites[1]
	outage(t, up, down)
	down.upstream("u", up.uri(), `,"queue-type":"quorum","resource-cleanup-mode":"never"`)
	down.await(func(a activity) bool { return strings.Contains(a.Error, "is kept") && a.Counters.Forwarded == 1 })
	down.running(1) // a link that is stopped while it connects may not get its acknowledgements through
	down.upstream("u", up.uri(), `,"queue-type":"quorum","expires":0`)
	up.backlogHas("map[x-internal-purpose:federation x-queue-type:quorum]")
	up.bound("k")
	flows(t, up, down)
}

// The name of the cluster is part of the queue's name. A queue that is left behind would fill for ever.
func renamedCluster(t *testing.T, sites []site) {
	up, down := sites[0], sites[1]
	wire := outage(t, up, down)
	down.rename("second")
	wire.Redirect(up.Addr)
	must.Await(t, func() (bool, any) { return !up.has("queues", backlog), "the first queue exists" })
	down.rename("third")
	must.Await(t, func() (bool, any) { return !up.has("queues", "federation: x -> second"), "the second queue exists" })
	if b := up.bound("k")[0]; !strings.HasPrefix(b.Destination, "federation: x -> third") {
		t.Errorf("the binding is %+v", b)
	}
	flows(t, up, down)
}

// The keys of an upstream that no other test sets, on an exchange link and a queue link. A stream gets no link.
func options(t *testing.T, sites []site) {
	up, down := sites[0], sites[1]
	down.subscribe("stream", "other", amqp.Table{"x-queue-type": "stream"})
	deliveries, far := consume(t, down.subscribe("q", "k", nil), 0), up.Channel()
	down.upstream("u", up.uri(), `,"trust-user-id":true,"ack-mode":"on-publish","queue":"far","consumer-tag":"tag"`)
	down.federate("^(x|q|stream)$")
	down.running(2)
	for _, to := range [][2]string{{"x", "k"}, {"", "far"}} {
		must.OK(t, far.Publish(to[0], to[1], false, false, amqp.Publishing{UserId: "guest"}))
		if d := receive(t, deliveries); d.UserId != "guest" {
			t.Errorf("through %q came %+v", to, d)
		}
	}
	for path, want := range map[string]string{
		"/api/consumers": `"consumer_tag":"tag"`, "/api/connections": `"Federation link (upstream: u, policy: fed)"`,
	} {
		must.Await(t, func() (bool, any) { text := string(up.Ask("GET", path, "")); return strings.Contains(text, want), text })
	}
}

// A client's binding that the upstream refuses must not stop the link for the others.
func forbiddenTopic(t *testing.T, sites []site) {
	up, down := sites[0], sites[1]
	up.Ask("PUT", "/api/topic-permissions/%2F/guest", `{"exchange":"x","write":".*","read":"^k$"}`)
	down.subscribe("r", "secret", nil)
	outage(t, up, down).Redirect(up.Addr)
	flows(t, up, down)
	down.await(func(a activity) bool { return strings.Contains(a.Error, "'secret' is not federated") })
}

// The upstream exchange is declared like the local one, so it is deleted with the link's last binding.
func autoDeleteUpstream(t *testing.T, sites []site) {
	up, down := sites[0], sites[1]
	must.OK(t, up.Channel().ExchangeDeclare("x", "topic", true, true, false, false, nil))
	local := down.subscribe("q", "k", nil)
	down.upstream("u", up.uri(), `,"reconnect-delay":3600`)
	down.federate("^x$")
	up.bound("k")
	down.running(1)
	must.OK(t, local.QueueUnbind("q", "k", "x", nil))
	must.Await(t, func() (bool, any) { return !up.has("exchanges", "x"), "x exists" })
	must.OK(t, local.QueueBind("q", "again", "x", false, nil))
	must.Await(t, func() (bool, any) { return up.has("exchanges", "x"), "x is missing" })
	up.bound("again")
}

// Messages flow from the first site to the last. Bindings and messages go as far as max-hops allows.
func chain(t *testing.T, sites []site) {
	first, middle, last := sites[0], sites[1], sites[2]
	near, far := middle.subscribe("q", "both", nil), last.subscribe("q", "both", nil)
	must.OK(t, far.QueueBind("q", "far", "x", false, nil))
	middle.upstream("u", first.uri(), "")
	middle.federate("^x$")
	last.upstream("u", middle.uri(), "")
	last.federate("^x$")
	middle.bound("both", "both", "far")
	must.OK(t, near.QueueBind("q", "later", "x", false, nil))
	middle.running(1)
	first.bound("both", "later")
	source := first.Channel()
	publish(t, source, "x", "both", "one hop")
	next(t, near, "q")
	publish(t, near, "x", "far", "from the middle")
	if d := next(t, far, "q"); string(d.Body) != "from the middle" {
		t.Errorf("with max-hops 1 the last site got %q", d.Body)
	}

	last.upstream("u", middle.uri(), `,"max-hops":2`)
	first.bound("both", "both", "far", "later")
	last.running(1)
	middle.bound("both", "both", "far", "later")
	publish(t, source, "x", "far", "two hops")
	if path, _ := next(t, far, "q").Headers["x-received-from"].([]any); len(path) != 2 || path[1].(amqp.Table)["cluster-name"] != "up" {
		t.Errorf("x-received-from is %v", path)
	}
	must.OK(t, far.QueueUnbind("q", "far", "x", nil))
	first.bound("both", "both", "later")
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
func bothWays(t *testing.T, sites []site) {
	for i, s := range sites {
		s.subscribe("q", "k", nil)
		s.upstream("other", sites[1-i].uri(), `,"max-hops":5`)
		if s.isRabbit { // it would federate the other link's queue
			s.federate("^x$")
		} else {
			s.federate("^(x|federation.*|amq.rabbitmq.trace|)$")
		}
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

func ring(t *testing.T, sites []site) {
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
		s.Ask("PUT", "/api/parameters/federation-upstream/"+vhost+"/u", `{"value":{"uri":"amqp:///%2F"}}`)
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
	must.Await(t, func() (bool, any) { return !s.has("queues", "federation: y -> down:v:x"), "the queue for y exists" })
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
	must.Await(t, func() (bool, any) { l := s.links(); return strings.Contains(l[0].Error, "ACCESS_REFUSED"), l })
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
	down.await(blocked)
	for i := range 5 {
		if d := next(t, local, "q"); string(d.Body) != fmt.Sprint(i) {
			t.Fatalf("got %q, want %d", d.Body, i)
		}
	}
}

func TestExchange_ChangedSettingsMissNothing(t *testing.T) {
	t.Parallel()
	up, down := start(t, "up"), start(t, "down")
	local, far := down.subscribe("q", "k", nil), up.Channel()
	down.upstream("u", up.uri(), "")
	down.federate("^x$")
	up.bound("k")
	down.upstream("u", up.uri(), `,"message-ttl":3600000`)
	owed := map[string]bool{}
	must.Await(t, func() (bool, any) {
		body := fmt.Sprint(len(owed))
		owed[body] = true
		publish(t, far, "x", "k", body)
		queues := get[[]struct {
			Name      string
			Arguments map[string]any
		}](up, "/api/queues")
		return len(queues) == 1 && queues[0].Name == backlog && queues[0].Arguments["x-message-ttl"] != nil, queues
	})
	for len(owed) > 0 {
		delete(owed, string(next(t, local, "q").Body))
	}
}

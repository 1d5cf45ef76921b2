package shovel

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/proxy"
	"amqpd/test/node"
)

// cases each get a node, and their name as the name of a shovel.
var cases = map[string]func(t *testing.T, s site, name string){
	"modes": func(_ *testing.T, s site, name string) {
		for _, mode := range []string{"on-confirm", "on-publish", "no-ack"} {
			name := name + mode
			s.shovel(name, object{"ack-mode": mode, "dest-uri": "amqp://" + s.Addr, "prefetch-count": 70, "src-protocol": "local"})
			s.awaitRunning(name)
			s.send("", name+".in", 0, 1500)
			s.awaitStatus(name, "has counted all", func(st shovelStatus) bool { return st.Forwarded == 1500 && st.Pending == 0 })
			s.Ask("DELETE", "/api/shovels/vhost/%2F/"+name, "")
			s.expect(name+".out", 0, 1500)
			s.expect(name+".in", 0, 0)
		}
	},
	"waiting": func(_ *testing.T, s site, _ string) {
		// Without confirms an alarm still stops the shovel, and loses nothing.
		for _, mode := range []string{"on-publish", "no-ack"} {
			s.queue(mode+".in", nil)
			s.send("", mode+".in", 0, 2000)
			s.alarm(true)
			s.shovel(mode, object{"ack-mode": mode, "src-prefetch-count": 10})
			s.awaitStatus(mode, "is blocked", func(st shovelStatus) bool { return st.State == "blocked" })
			s.alarm(false)
			s.expect(mode+".out", 0, 2000)
		}
	},
	"unchanged": func(t *testing.T, s site, name string) {
		s.shovel(name, object{"src-uri": "amqp://" + s.Addr + "?frame_max=4096"})
		s.awaitRunning(name)
		m := amqp.Publishing{Headers: amqp.Table{"a": int32(1)}, UserId: "guest", Priority: 3, Body: bytes.Repeat([]byte("large"), 300_000)}
		s.publish("", name+".in", m, amqp.Publishing{})
		got := s.take(name+".out", 2)
		if d := got[0]; !bytes.Equal(d.Body, m.Body) || !reflect.DeepEqual(d.Headers, m.Headers) || d.UserId != "guest" || d.Priority != 3 || len(got[1].Body) > 0 {
			t.Errorf("the messages have changed: %d bytes, %v, %q", len(d.Body), d.Headers, d.UserId)
		}
	},
	"headers": func(t *testing.T, s site, name string) {
		s.shovel(name, object{
			"dest-uri": "amqp://guest:guest@" + s.Addr, "add-forward-headers": true, "dest-add-timestamp-header": true,
			"dest-publish-properties": object{"delivery_mode": 2, "app_id": "moved"}, "dest-queue-args": object{"x-max-length": 7},
		})
		here := s.awaitRunning(name).Node
		s.publish("", name+".in", amqp.Publishing{Type: "kept", Headers: amqp.Table{"own": "kept", "x-shovelled": []any{amqp.Table{"old": true}}}})
		d := s.take(name+".out", 1)[0]
		want := []any{amqp.Table{
			"shovelled-by": here, "shovel-type": "dynamic", "shovel-name": name, "shovel-vhost": "/",
			"src-uri": "amqp://", "src-queue": name + ".in", "dest-uri": "amqp://" + s.Addr, "dest-queue": name + ".out",
		}, amqp.Table{"old": true}}
		stamp, _ := d.Headers["x-shovelled-timestamp"].(int64)
		if !reflect.DeepEqual(d.Headers["x-shovelled"], want) || d.Headers["own"] != "kept" || stamp == 0 || d.AppId != "moved" || d.DeliveryMode != 2 || d.Type != "kept" {
			t.Errorf("got %+v", d)
		}
		if text := s.Ask("GET", "/api/queues/%2F/"+name+".out", ""); !bytes.Contains(text, []byte(`"x-max-length":7`)) {
			t.Errorf("the queue lacks its arguments: %s", text)
		}
	},
	"exchanges": func(_ *testing.T, s site, name string) {
		s.queue(name, nil)
		s.Ask("POST", "/api/bindings/%2F/e/amq.direct/q/"+name, `{"routing_key":"x.bound"}`)
		s.shovel(name, object{"src-queue": nil, "dest-queue": nil, "src-exchange": "amq.topic", "src-exchange-key": "x.*", "dest-exchange": "amq.direct"})
		s.awaitRunning(name)
		s.send("amq.topic", "x.unbound", 0, 2)
		s.send("amq.topic", "x.bound", 2, 3)
		s.expect(name, 2, 3)
		s.awaitStatus(name, "counts unroutable messages", func(st shovelStatus) bool { return st.Unroutable == 2 })
		s.AwaitLog("routes a message of a shovel to no queue")
	},
	"full": func(_ *testing.T, s site, name string) {
		// Requeueing a refused message would soon exceed the delivery limit.
		s.queue(name+".in", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1})
		s.queue(name+".out", amqp.Table{"x-max-length": 5, "x-overflow": "reject-publish"})
		s.send("", name+".in", 0, 20)
		began := time.Now()
		s.shovel(name, nil)
		first := s.awaitStatus(name, "is refused", func(st shovelStatus) bool { return st.Pending == 15 && st.Blocked == "blocked" })
		st := s.awaitStatus(name, "tries again", func(st shovelStatus) bool { return st.Refused >= first.Refused+2 })
		if most := 15 + 2 + int(time.Since(began)/(50*time.Millisecond)); st.Refused > most || st.Forwarded != 5 {
			s.t.Errorf("want at most %d refusals and 5 messages forwarded: %+v", most, st)
		}
		seen := map[string]bool{} // a message that finds room may overtake one that was refused
		for _, d := range s.take(name+".out", 20) {
			seen[string(d.Body)] = true
		}
		if len(seen) != 20 {
			s.t.Errorf("got %v", seen)
		}
		s.awaitStatus(name, "flows again", func(st shovelStatus) bool { return st.Blocked == "running" && st.Forwarded == 20 })
	},
	"count": func(_ *testing.T, s site, name string) {
		s.queue(name+".in", nil)
		s.send("", name+".in", 0, 3)
		s.shovel(name, object{"src-delete-after": 25, "src-prefetch-count": 10})
		s.awaitStatus(name, "waits for more", func(st shovelStatus) bool { return st.Forwarded == 3 })
		s.send("", name+".in", 3, 100)
		s.awaitGone(name)
		s.expect(name+".out", 0, 25)
		s.expect(name+".in", 25, 100)
	},
	"untouched": func(t *testing.T, s site, name string) {
		s.queue(name+".in", nil)
		s.send("", name+".in", 0, 10)
		s.alarm(true)
		s.shovel(name, object{"src-delete-after": 5})
		s.awaitStatus(name, "holds its messages", func(st shovelStatus) bool { return st.Pending == 5 })
		s.alarm(false)
		s.awaitGone(name)
		if slices.ContainsFunc(s.take(name+".in", 5), func(d amqp.Delivery) bool { return d.Redelivered }) {
			t.Error("a later message was delivered to the shovel")
		}
	},
	"interrupted": func(_ *testing.T, s site, name string) {
		// A shovel that is stopped halfway does not delete itself. Its messages are more than it holds before it stops reading.
		s.queue(name+".in", nil)
		s.publish("", name+".in", slices.Repeat([]amqp.Publishing{{DeliveryMode: amqp.Persistent, Body: make([]byte, 8<<20)}}, 8)...)
		s.alarm(true)
		s.shovel(name, object{"src-delete-after": "queue-length"})
		s.awaitStatus(name, "holds all", func(st shovelStatus) bool { return st.Blocked == "blocked" && st.Pending == 8 })
		s.Stop()
		s.Restart()
		s.alarm(false)
		s.awaitGone(name)
		s.awaitReady(name+".out", 8)
	},
	"length": func(_ *testing.T, s site, name string) {
		s.queue(name+".in", nil)
		s.queue(name+".out", amqp.Table{"x-max-length": 1500, "x-overflow": "reject-publish"})
		s.send("", name+".in", 0, 2000)
		s.shovel(name, object{"delete-after": "queue-length"})
		s.awaitStatus(name, "waits for the last confirms", func(st shovelStatus) bool { return st.Blocked == "blocked" })
		s.send("", name+".in", 2000, 2100)
		s.take(name+".out", 2000)
		s.awaitGone(name)
		s.expect(name+".out", 0, 0)
		s.expect(name+".in", 2000, 2100)
	},
	"nothing": func(_ *testing.T, s site, name string) {
		s.shovel(name, object{"src-delete-after": "queue-length"})
		s.awaitGone(name)
		s.send("", name+".in", 0, 3)
		s.shovel(name, object{"src-delete-after": 0})
		s.awaitGone(name)
		s.shovel(name, object{"src-delete-after": "queue-length", "ack-mode": "no-ack"})
		s.awaitGone(name)
		s.expect(name+".out", 0, 3)
	},
	"deleted": func(_ *testing.T, s site, name string) {
		s.shovel(name, nil)
		s.awaitRunning(name)
		for i, queue := range []string{".out", ".in"} {
			s.Ask("DELETE", "/api/queues/%2F/"+name+queue, "")
			s.queue(name+".in", nil)
			s.send("", name+".in", i, i+1)
			s.awaitStatus(name, "has moved the message", func(st shovelStatus) bool { return st.Forwarded == i+1 })
			s.expect(name+".out", i, i+1)
		}
	},
	"predeclared": func(_ *testing.T, s site, name string) {
		s.shovel(name, object{"src-predeclared": true})
		s.awaitReason(name, "source: 404 NOT_FOUND - no queue '"+name+".in'")
		s.queue(name+".in", amqp.Table{"x-max-length": 9})
		s.awaitRunning(name)
	},
	"foreign": func(_ *testing.T, s site, name string) {
		s.shovel(name, object{"dest-uri": "amqp://" + s.Addr, "dest-publish-properties": object{"user_id": "other"}, "reconnect-delay": 0})
		s.awaitRunning(name)
		s.send("", name+".in", 0, 1)
		s.awaitReason(name, "destination: amqp://"+s.Addr+": 406 PRECONDITION_FAILED - user_id property set to 'other'")
		s.awaitReady(name+".in", 1)
	},
	"poison": func(t *testing.T, s site, name string) {
		// The messages before one that closes the channel are not doubled at each attempt, and none is dropped.
		s.queue(name+".in", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 5})
		s.Ask("PUT", "/api/users/other", `{"password":"p","tags":""}`)
		s.Ask("PUT", "/api/permissions/%2F/other", `{"configure":".*","write":".*","read":".*"}`)
		s.send("", name+".in", 0, 10)
		s.publish("", name+".in", amqp.Publishing{UserId: "guest", Body: []byte("10")})
		s.send("", name+".in", 11, 50)
		s.shovel(name, object{"dest-uri": "amqp://other:p@" + s.Addr})
		s.awaitAttempts(10)
		s.Ask("PUT", "/api/users/other", `{"password":"p","tags":"impersonator"}`)
		s.awaitStatus(name, "has moved all", func(st shovelStatus) bool { return st.Forwarded == 50 })
		s.send("", name+".in", 50, 2000)
		if doubled := s.audit(name+".out", 0, 2000); doubled > 10 {
			t.Errorf("%d messages are doubled", doubled)
		}
	},
	"no-exchange": func(_ *testing.T, s site, name string) {
		s.queue(name+".in", amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 1})
		s.queue(name+".out", nil)
		s.send("", name+".in", 0, 20)
		s.shovel(name, object{"dest-queue": nil, "dest-exchange": "late", "dest-exchange-key": name + ".out"})
		s.awaitReason(name, "no exchange 'late'")
		s.awaitAttempts(5)
		s.Ask("POST", "/api/definitions", `{"exchanges":[{"vhost":"/","name":"late","type":"fanout","durable":true}],
			"bindings":[{"vhost":"/","source":"late","destination":"`+name+`.out","destination_type":"queue","routing_key":""}]}`)
		s.expect(name+".out", 0, 20)
	},
	"lost-acks": func(t *testing.T, s site, name string) {
		// Messages that come again do not use up the queue's length.
		s.queue(name+".in", nil)
		s.send("", name+".in", 0, 30)
		in, out := proxy.New(t, s.Addr), proxy.New(t, s.Addr)
		s.alarm(true)
		s.shovel(name, object{"src-uri": in.URI(), "dest-uri": out.URI(), "src-prefetch-count": 10, "src-delete-after": "queue-length"})
		s.awaitStatus(name, "holds a prefetch", func(st shovelStatus) bool { return st.Pending == 10 })
		in.DropRequests()
		s.alarm(false)
		s.awaitStatus(name, "has moved it", func(st shovelStatus) bool { return st.Forwarded == 10 })
		in.Cut()
		s.awaitGone(name)
		s.expect(name+".in", 0, 0)
		s.audit(name+".out", 0, 30)
	},
	"shared": func(_ *testing.T, s site, name string) {
		// Shovels out of one exchange, and of one name in two virtual hosts, do not disturb each other.
		s.Ask("PUT", "/api/vhosts/other", "")
		keys := object{"src-queue": nil, "src-exchange": "amq.fanout"}
		s.shovel(name, keys)
		keys["dest-queue"] = "second"
		s.Ask("PUT", "/api/parameters/shovel/other/"+name, valueOf(name, keys))
		s.awaitAllRunning(2)
		s.send("amq.fanout", "", 0, 5)
		s.expect("second", 0, 5)
		s.Ask("DELETE", "/api/vhosts/other", "")
		s.awaitAllRunning(1)
		s.awaitConnections(2)
		s.send("amq.fanout", "", 5, 10)
		s.expect(name+".out", 0, 10)
	},
	"protected": func(t *testing.T, s site, name string) {
		s.shovel(name, object{"internal": true, "publish-properties": []any{}, "add-timestamp-header": true})
		s.awaitRunning(name)
		if out, code := s.ctl("delete_shovel", name); code == 0 || !strings.Contains(out, "protected") {
			t.Errorf("exit code %d: %s", code, out)
		}
		if out, code := s.ctl("delete_shovel", "--force", name); code != 0 {
			t.Errorf("exit code %d: %s", code, out)
		}
		s.awaitGone(name)
	},
	"unanswered": func(t *testing.T, s site, name string) {
		// A shovel that is still starting can be deleted.
		w := proxy.New(t, s.Addr)
		w.DropReplies()
		s.shovel(name, object{"dest-uri": w.URI() + "?connection_timeout=3600000"})
		s.awaitConnections(1)
		if out, code := s.ctl("delete_shovel", name); code != 0 {
			t.Errorf("exit code %d: %s", code, out)
		}
		s.awaitConnections(0)
	},
	"stream": func(_ *testing.T, s site, name string) {
		s.queue(name+".in", amqp.Table{"x-queue-type": "stream"})
		s.send("", name+".in", 0, 2500)
		s.shovel(name, object{"src-consumer-args": object{"x-stream-offset": "first"}})
		s.awaitRunning(name)
		s.expect(name+".out", 0, 2500)
	},
	"list": func(t *testing.T, s site, name string) {
		dead := proxy.New(t, s.HTTP)
		s.shovel(name, object{"dest-uri": []string{dead.URI(), "amqp://" + s.Addr + "/missing", "amqp://" + s.Addr}, "reconnect-delay": 0})
		if st := s.awaitRunning(name); st.DestURI != "amqp://"+s.Addr {
			t.Errorf("got %+v", st)
		}
	},
	"silent": func(t *testing.T, s site, name string) {
		w := proxy.New(t, s.Addr)
		s.shovel(name, object{"src-uri": w.URI() + "?heartbeat=1", "reconnect-delay": 0})
		s.awaitStatus(name, "has started", func(st shovelStatus) bool { return st.State != "starting" }) // under load it may time out by itself
		w.DropReplies()
		s.awaitReason(name, "source: ")
	},
	"imported": func(_ *testing.T, s site, name string) {
		s.Ask("POST", "/api/definitions", `{"parameters":[{"component":"shovel","vhost":"/","name":"`+name+`","value":{"src-uri":"amqp://"}}]}`)
		s.awaitReason(name, `invalid definition: Key "dest-uri" not found`)
		s.Ask("DELETE", "/api/shovels/vhost/%2F/"+name, "")
		s.awaitGone(name)
	},
	"restart": func(_ *testing.T, s site, name string) {
		s.shovel(name, object{"src-predeclared": true, "reconnect-delay": 0})
		s.awaitReason(name, "404")
		s.queue(name+".in", nil)
		s.send("", name+".in", 0, 1)
		s.Ask("DELETE", "/api/shovels/vhost/%2F/"+name+"/restart", "")
		s.expect(name+".out", 0, 1)

		s.Ask("DELETE", "/api/queues/%2F/"+name+".in", "")
		s.awaitReason(name, "cancelled the consumer")
		s.queue(name+".in", nil)
		s.shovel(name, object{"src-predeclared": true, "reconnect-delay": 0}) // unchanged
		s.awaitRunning(name)
	},
}

func TestShovel(t *testing.T) {
	t.Parallel()
	for name, f := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f(t, startSite(t), name)
		})
	}
}

// A shovel inside a node waits for an alarm like any publisher, and holds one prefetch.
func TestShovel_Alarm(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.queue("s.in", nil)
	s.send("", "s.in", 0, 100)
	s.alarm(true)
	s.shovel("s", object{"src-prefetch-count": 10})
	s.awaitStatus("s", "is blocked", func(st shovelStatus) bool { return st.Blocked == "blocked" && st.Pending == 10 })
	if in, out := s.ready("s.in"), s.ready("s.out"); in != 90 || out != 0 {
		t.Errorf("the source has %d messages, the destination %d", in, out)
	}
	metrics := string(node.Ask(t, s.Metrics, "GET", "/metrics/per-object", ""))
	for _, line := range []string{`rabbitmq_shovel_dynamic{status="running"} 1`, `amqpd_link_blocked{vhost="/",kind="shovel",link="s"} 1`} {
		if !strings.Contains(metrics, line) {
			t.Errorf("the metrics lack %s", line)
		}
	}
	if st := s.status("s"); st.State != "blocked" {
		t.Errorf("got %+v", st)
	}
	// The node forgets a blocked connection that the shovel has left, with the messages in it.
	const connections = "/api/connections?columns=name,state"
	blocked := regexp.MustCompile(`"link[^"]*","state":"blocked"`)
	old := blocked.Find(s.Ask("GET", connections, ""))
	s.Ask("DELETE", "/api/shovels/vhost/%2F/s/restart", "")
	must.Await(t, func() (bool, any) { // until another connection is the only blocked one
		now := blocked.FindAll(s.Ask("GET", connections, ""), -1)
		return len(now) == 1 && !bytes.Equal(now[0], old), len(now)
	})
	s.alarm(false)
	s.expect("s.out", 0, 100)
}

// A shovel goes on after its node restarts, unless it has deleted itself.
func TestShovel_NodeRestarts(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.shovel("s", object{"src-delete-after": "queue-length"})
	s.awaitGone("s")
	s.Kill()
	s.Restart()
	s.send("", "s.in", 0, 3000)
	if st := s.status("s"); st.Name != "" {
		t.Fatalf("the shovel is back: %+v", st)
	}
	s.shovel("s", object{"src-prefetch-count": 5})
	s.awaitStatus("s", "has begun", func(st shovelStatus) bool { return st.Forwarded > 0 })
	s.Stop()
	s.Restart()
	s.audit("s.out", 0, 3000)
}

func TestShovel_Static(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must.OK(t, os.WriteFile(filepath.Join(dir, "advanced.config"), []byte(`[{rabbitmq_shovel, [{shovels, [
		{'new.style', [
			{source, [{protocol, amqp091}, {uris, ["amqp://"]}, {queue, <<>>}, {prefetch_count, 10}, {declarations, [
				{'exchange.declare', [{exchange, <<"in">>}, {type, <<"fanout">>}, durable]},
				{'queue.declare', [exclusive, {arguments, [{<<"x-message-ttl">>, long, 600000}]}]},
				{'queue.bind', [{exchange, <<"in">>}, {queue, <<>>}]}]}]},
			{destination, [{protocol, amqp091}, {uris, ["amqp://"]}, {add_forward_headers, true},
				{declarations, [{'queue.declare', [{queue, <<"middle">>}, durable]}]},
				{publish_fields, [{exchange, <<>>}, {routing_key, <<"middle">>}]}]},
			{ack_mode, on_confirm}, {reconnect_delay, 0.1}]},
		{direct, [
			{source, [{protocol, local}, {uris, ["amqp://"]}, {queue, <<"out">>}, {colour, "hush"}]},
			{destination, [{protocol, local}, {uris, ["amqp://"]}, {dest_exchange, <<>>}, {dest_routing_key, <<"last">>},
				{declarations, [{'queue.declare', [{queue, <<"last">>}, durable]}]}]}, {reconnect_delay, 0.1}]},
		{old, [
			{sources, [{broker, "amqp://guest:hush@"}]}, {queue, <<"middle">>},
			{destinations, [{brokers, ["amqp://"]}, {declarations, [{'queue.declare', [{queue, <<"out">>}, durable]}]}]},
			{publish_fields, [{routing_key, <<"out">>}]}, {publish_properties, [{app_id, <<"old">>}]}, {reconnect_delay, 0.1}]}]}]}].`), 0o600))
	s := startSite(t, "--config", dir)
	s.awaitRunning("old")
	s.awaitRunning("direct")
	s.AwaitLog("direct.colour")
	if st := s.awaitRunning("new.style"); st.Type != "static" {
		t.Errorf("got %+v", st)
	}
	s.send("in", "key", 0, 1)
	if d := s.take("last", 1)[0]; d.AppId != "old" || d.Headers["x-shovelled"].([]any)[0].(amqp.Table)["shovel-type"] != "static" {
		t.Errorf("got %+v", d)
	}
	config, _ := binary.Run(t, "config", "--config", dir)
	refusal, code := binary.Run(t, "config", "--static-shovels", `{"s":{"src-uri":"amqp://u:hush@h"}}`)
	if seen := config + refusal + s.Log() + string(s.Ask("GET", "/api/settings", "")); strings.Contains(seen, "hush") || code == 0 || !strings.Contains(refusal, "dest-uri") {
		t.Errorf("a password is shown, or an invalid shovel is accepted: %s", seen)
	}
}

func TestShovel_Rights(t *testing.T) {
	t.Parallel()
	s := startSite(t, "--static-shovels", `{"fixed":{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"fixed"}}`)
	s.Ask("PUT", "/api/vhosts/other", "")
	for user, tag := range map[string]string{"maker": "policymaker", "watcher": "monitoring"} {
		s.Ask("PUT", "/api/users/"+user, `{"password":"p","tags":"`+tag+`"}`)
		s.Ask("PUT", "/api/permissions/%2F/"+user, `{"configure":"","write":"","read":""}`)
	}
	expect := func(user, method, path, body string, status int, want string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), method, "http://"+user+":p@"+s.HTTP+"/api/"+path, strings.NewReader(body))
		must.OK(t, err)
		r.Header.Set("Content-Type", "application/json")
		answer, err := http.DefaultClient.Do(r)
		must.OK(t, err)
		defer answer.Body.Close()
		if text, _ := io.ReadAll(answer.Body); answer.StatusCode != status || !strings.Contains(string(text), want) {
			t.Errorf("%s %s %s: %d %s", method, path, body, answer.StatusCode, text)
		}
	}
	const refusal = `user \"maker\" may not connect to vhost \"other\"`
	for _, keys := range []object{{"src-uri": "amqp:///other"}, {"dest-uri": []string{"amqp://", "amqp://guest@/other"}}} {
		expect("maker", "PUT", "parameters/shovel/%2F/s", valueOf("s", keys), 400, refusal)
	}
	expect("maker", "PUT", "parameters/federation-upstream/%2F/u", `{"value":{"uri":"amqp:///other"}}`, 400, refusal)
	s.Ask("PUT", "/api/permissions/other/maker", `{"configure":"","write":"","read":""}`)
	expect("maker", "PUT", "parameters/shovel/%2F/s", valueOf("s", object{"src-uri": "amqp:///other"}), 201, "")
	s.awaitRunning("s")
	expect("watcher", "GET", "shovels?columns=src_uri", "", 200, `[{"src_uri":"amqp:///other"}]`) // without the static one
	expect("watcher", "DELETE", "shovels/vhost/%2F/s", "", 401, "")
	expect("maker", "PUT", "parameters/shovel/%2F/as", valueOf("as", object{"src-uri": "amqp://watcher@"}), 201, "")
	s.awaitReason("as", "403 ACCESS_REFUSED")
	if text := s.Ask("GET", "/api/definitions", ""); bytes.Contains(text, []byte("internal_checked")) {
		t.Errorf("a mark is exported: %s", text)
	}
	s.Kill()
	s.Restart()
	s.awaitRunning("s")
}

// A password is shown only as part of the parameter, to those who may set that.
func TestShovel_Passwords(t *testing.T) {
	t.Parallel()
	s := startSite(t, "--rabbitmq-generation", "4", "--log-level", "debug", "--event-exchange")
	s.queue("events", nil)
	s.Ask("POST", "/api/bindings/%2F/e/amq.rabbitmq.event/q/events", `{"routing_key":"#"}`)
	s.Ask("PUT", "/api/users/mover", `{"password":"hush","tags":""}`)
	s.Ask("PUT", "/api/permissions/%2F/mover", `{"configure":".*","write":".*","read":".*"}`)
	s.shovel("good", object{"src-uri": "amqp://mover:hush@" + s.Addr, "dest-uri": []string{"amqp://mover:hush@"}, "dest-add-forward-headers": true})
	s.shovel("bad", object{"src-uri": "amqp://guest:hush@" + s.Addr + "?password=hush"})
	s.Ask("PUT", "/api/parameters/federation-upstream/%2F/u", `{"value":{"uri":"amqp://guest:hush@`+s.Addr+`"}}`)
	s.Ask("PUT", "/api/policies/%2F/p", `{"pattern":"^amq.direct$","definition":{"federation-upstream":"u"}}`)
	s.Ask("POST", "/api/definitions", `{"parameters":[{"component":"shovel","vhost":"/","name":"broken","value":{"src-uri":"amqp://u:hush/@h","uri":"amqp://u:hush@h"}}]}`)
	s.awaitRunning("good")
	s.awaitReason("bad", "403 ACCESS_REFUSED")
	s.awaitReason("broken", "invalid definition")
	s.AwaitLog("ACCESS_REFUSED")
	s.send("", "good.in", 0, 1)
	seen := map[string]string{
		"log": s.Log(), "headers": fmt.Sprint(s.take("good.out", 1)[0].Headers), "metrics": string(node.Ask(t, s.Metrics, "GET", "/metrics/per-object", "")),
	}
	for _, path := range []string{
		"links", "shovels", "shovels/vhost/%2F/good", "shovels/vhost/%2F/bad", "shovels/vhost/%2F/broken", "federation-links", "connections", "consumers", "audit",
	} {
		seen[path] = string(s.Ask("GET", "/api/"+path, ""))
	}
	if text := seen["shovels/vhost/%2F/good"]; !strings.Contains(text, `"src-uri":"amqp://`+s.Addr+`"`) || !strings.Contains(text, `"dest-uri":["amqp://"]`) {
		t.Errorf("the parameter is shown as %s", text)
	}
	seen["shovel_status"], _ = s.ctl("shovel_status")
	for _, d := range s.take("events", s.ready("events")) {
		seen[d.RoutingKey] += fmt.Sprintf("%s", d.Headers)
	}
	if seen["parameter.set"] == "" || !strings.Contains(seen["audit"], "good") {
		t.Errorf("the events or the audit trail lack the shovels: %v", seen)
	}
	for _, body := range []string{
		valueOf("s", object{"src-uri": "amqp://u:hush/@h"}), valueOf("s", object{"src-uri": "http://u:hush@h"}), valueOf("s", object{"src_uri": "amqp://u:hush@h"}),
		valueOf("s", object{"src-password": "hush"}), `{"value":"{\"src-uri\":\"amqp://u:hush@h\"}"}`, `{"value":[{"uri":"amqp://u:hush@h"}]}`, `{"value":{"uri":"amqp://u:hush@h"`,
	} {
		for _, component := range []string{"shovel", "federation-upstream", "federation-upstream-set"} {
			status, text := s.Request("PUT", "/api/parameters/"+component+"/%2F/s", body)
			if seen[component+" "+body] = string(text); status != http.StatusBadRequest {
				t.Errorf("%s %s: status %d", component, body, status)
			}
		}
	}
	for where, text := range seen {
		if strings.Contains(text, "hush") {
			t.Errorf("a password is shown in %s: %s", where, text)
		}
	}
}

package migrate

import (
	"fmt"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// wayBack is a virtual host that is moved from an amqpd to a RabbitMQ, or to the amqpd that stands in for one.
type wayBack struct {
	*pair
	node        *node.Node
	here, there side
}

// startWayBack starts an amqpd, and a stand-in unless the URLs name a RabbitMQ.
func startWayBack(t *testing.T, url, api string) nodes {
	if url == "" {
		standIn := amqpd.Start(t, "--sync", "os", "--max-message-size", "1048576", "--password-hashing", "rabbit_password_hashing_sha256")
		url, api = "amqp://guest:guest@"+standIn.Addr, "http://guest:guest@"+standIn.HTTP
	}
	return nodes{url, api, amqpd.Start(t, "--sync", "os")}
}

func (n nodes) wayBack(t *testing.T) wayBack {
	p := n.pair(t)
	p.flag = "--to"
	return wayBack{p, n.target, p.target, p.source}
}

// holds empties the queue q on both brokers, and compares what it had.
func (w wayBack) holds(here, there []string) {
	w.t.Helper()
	must.Eventually(w.t, "messages are missing on amqpd", func() bool { return w.here.length("q") >= len(here) })
	stayed, arrived := w.here.drain("q"), w.there.drain("q")
	if !slices.Equal(stayed, here) || !slices.Equal(arrived, there) {
		w.t.Fatalf("%d messages stayed and %d arrived, want %d and %d", len(stayed), len(arrived), len(here), len(there))
	}
}

// awaitCleanUp fails if the command's temporary objects stay on either broker.
func (w wayBack) awaitCleanUp() {
	w.t.Helper()
	must.Eventually(w.t, "the command has left something behind", func() bool {
		return len(w.here.leftovers())+len(w.there.leftovers()) == 0 && !strings.Contains(fmt.Sprint(w.there.definitions()), "amqpd.migrate")
	})
}

func (s side) publish(exchange, key string, p amqp.Publishing) {
	s.t.Helper()
	ch, done := s.connect()
	defer done()
	must.OK(s.t, ch.Confirm(false))
	confirm, err := ch.PublishWithDeferredConfirm(exchange, key, false, false, p)
	must.OK(s.t, err)
	if !confirm.Wait() {
		s.t.Fatalf("the message is nacked")
	}
}

func (s side) logsIn(user, password string) bool {
	s.t.Helper()
	r, err := http.NewRequest(http.MethodGet, s.api+"/api/whoami", nil)
	must.OK(s.t, err)
	r.SetBasicAuth(user, password)
	answer, err := http.DefaultClient.Do(r)
	must.OK(s.t, err)
	defer answer.Body.Close()
	return answer.StatusCode == http.StatusOK
}

// definitions returns an export in which the order of the items does not matter.
func (s side) definitions() map[string]bool {
	var export object
	s.ask("GET", "definitions", nil, &export)
	set := map[string]bool{}
	for section, value := range export {
		items, _ := value.([]any)
		for _, item := range items {
			set[fmt.Sprint(section, item)] = true
		}
	}
	return set
}

// policiesOf returns the name of each queue's policy.
func (s side) policiesOf() map[string]string {
	var queues []struct{ Name, Policy string }
	s.ask("GET", "queues/{}", nil, &queues)
	names := map[string]string{}
	for _, q := range queues {
		names[q.Name] = q.Policy
	}
	return names
}

var quorumType = amqp.Table{"x-queue-type": "quorum"}

// killAfterBatch kills a run when the target has got its first batch, before the source hears of that.
var killAfterBatch = fault{Method: txCommit, Skip: 1, Do: "kill", Delivered: true}

var backCases = map[string]func(t *testing.T, w wayBack){
	"a message keeps its properties and routing key, and its CC header adds no other": func(t *testing.T, w wayBack) {
		w.here.fill("q", false, nil, []string{"plain"})
		w.here.fill("other", false, nil, nil)
		w.here.ask("POST", "bindings/{}/e/amq.direct/q/q", object{"routing_key": "key"}, nil)
		sent := amqp.Publishing{
			Headers: amqp.Table{"CC": []any{"other"}, "BCC": []any{"other"}, "n": int64(7)}, UserId: "guest", Expiration: "3600000", Priority: 3,
			MessageId: "id", ContentType: "text/plain", Timestamp: time.Unix(1_700_000_000, 0), DeliveryMode: 2, Body: []byte("rich"),
		}
		w.here.publish("amq.direct", "key", sent)
		w.expect(0, nil, "Moved 2 messages", "x-amqpd-exchange")
		ch, done := w.there.connect()
		defer done()
		plain, _, err := ch.Get("q", true)
		must.OK(t, err)
		if plain.Exchange != "" || plain.RoutingKey != "q" || len(plain.Headers) > 0 {
			t.Errorf("the plain message has become %+v", plain)
		}
		d, _, err := ch.Get("q", true)
		must.OK(t, err)
		got := amqp.Publishing{
			Headers: d.Headers, UserId: d.UserId, Expiration: d.Expiration, Priority: d.Priority,
			MessageId: d.MessageId, ContentType: d.ContentType, Timestamp: d.Timestamp, DeliveryMode: d.DeliveryMode, Body: d.Body,
		}
		sent.Headers = amqp.Table{"CC": []any{"other"}, "n": int64(7), "x-amqpd-exchange": "amq.direct"}
		if !reflect.DeepEqual(got, sent) || d.RoutingKey != "key" || w.there.length("other") > 0 {
			t.Errorf("got %+v with the key %q, and %d in the other queue; want %+v", got, d.RoutingKey, w.there.length("other"), sent)
		}
		w.awaitCleanUp()
	},
	"a batch that is on both brokers arrives twice, with a warning": func(_ *testing.T, w wayBack) {
		w.here.fill("q", false, nil, numbered(10))
		w.inject(killAfterBatch)
		w.expect(0, nil, "10 messages may have arrived twice")
		w.holds(nil, slices.Repeat(numbered(10), 2))
	},
	"a checkpoint does not stand for messages that the target lacks": func(t *testing.T, w wayBack) {
		w.here.fill("q", false, nil, numbered(10))
		w.inject(killAfterBatch)
		must.Eventually(t, "the batch does not arrive", func() bool { return w.there.length("q") == 10 })
		w.there.drain("q")
		w.there.fill("q", false, amqp.Table{"x-queue-type": "classic"}, slices.Repeat([]string{"new"}, 10))
		w.expect(0, nil)
		w.holds(nil, append(slices.Repeat([]string{"new"}, 10), numbered(10)...))
	},
	"a full queue takes what fits": func(_ *testing.T, w wayBack) {
		w.here.fill("q", false, nil, numbered(50))
		w.there.policy("policies", "short", 9, object{"max-length": 30})
		w.expect(exitLeft, []string{"--dry-run"}, "not all of its messages fit")
		w.expect(exitLeft, nil, "would exceed the length limit")
		w.holds(numbered(50)[30:], numbered(30))
	},
	"a limit in bytes drops nothing, however often the command runs": func(t *testing.T, w wayBack) {
		var bodies []string
		for _, number := range numbered(100) {
			bodies = append(bodies, number+strings.Repeat(".", 100))
		}
		w.here.fill("q", false, quorumType, bodies)
		w.there.policy("policies", "small", 9, object{"max-length-bytes": 5000})
		w.expect(exitLeft, nil, "would exceed the length limit")
		w.expect(exitLeft, []string{"--dry-run"}, "does not tell how much room")
		w.expect(exitLeft, nil, "does not tell how much room")
		n := w.there.length("q")
		if n == 0 {
			t.Error("nothing was moved")
		}
		w.holds(bodies[n:], bodies[:n])
	},
	"a shorter TTL keeps the messages here": func(_ *testing.T, w wayBack) {
		w.here.fill("q", false, nil, numbered(3))
		w.there.policy("operator-policies", "brief", 9, object{"message-ttl": 1})
		w.expect(exitLeft, nil, "message-ttl is 1 ms there")
		w.holds(numbered(3), nil)
	},
	"a message that is too large stays": func(_ *testing.T, w wayBack) {
		bodies := []string{"small", strings.Repeat("large", 300_000), "last"}
		w.here.fill("q", false, nil, bodies)
		w.expect(exitLeft, nil, "larger than")
		w.holds(bodies, nil)
	},
	"the messages of a queue that is deleted on the target stay": func(t *testing.T, w wayBack) {
		w.here.fill("q", false, nil, numbered(10))
		out, _ := w.runWith(fault{Method: txCommit, call: func() { w.there.ask("DELETE", "queues/{}/q", nil, nil) }})
		if !strings.Contains(out, "the queue was deleted") {
			t.Errorf("the queue is not named:\n%s", out)
		}
		w.expect(0, nil)
		w.holds(nil, numbered(10))
		w.there.ask("DELETE", "queues/{}/q", nil, nil)
		w.here.fill("q", false, nil, numbered(3))
		w.expect(exitLeft, nil, "--overwrite declares it again")
		w.holds(numbered(3), nil)
	},
	"a transient queue does not get durable messages": func(_ *testing.T, w wayBack) {
		w.here.fill("q", false, nil, numbered(3))
		w.there.ask("PUT", "queues/{}/q", object{"durable": false}, nil)
		w.expect(exitLeft, nil, "not durable on the target")
		w.holds(numbered(3), nil)
	},
	"the dry run lists what cannot go back, and changes nothing": func(t *testing.T, w wayBack) {
		w.here.fill("q", false, amqp.Table{"x-delayed-delivery": true, "x-delayed-retry-min": 10, "x-delivery-limit": 50}, numbered(3))
		w.here.publish("", "q", amqp.Publishing{Headers: amqp.Table{"x-delay": 3_600_000}})
		w.here.fill("s", false, amqp.Table{"x-queue-type": "stream"}, numbered(5))
		w.node.Retain(w.here.vhost, map[string]string{"a/b": "retained"})
		w.here.ask("PUT", "stream/{}/s/offsets/g", object{"offset": 3}, nil)
		listed := []string{
			"the stored offset 2 of 'g' is not copied",
			"RabbitMQ ignores the argument x-delayed-delivery", "the argument x-delivery-limit is left out",
			"delayed messages cannot be moved, and it has 1", "streams get new offsets", "1 cannot go to RabbitMQ",
		}
		here, there := w.here.definitions(), w.there.definitions()
		w.expect(exitLeft, []string{"--dry-run"}, append(listed, "8 messages would be moved")...)
		if !reflect.DeepEqual(here, w.here.definitions()) || !reflect.DeepEqual(there, w.there.definitions()) {
			t.Error("the dry run has changed definitions")
		}
		w.expect(exitLeft, nil, listed...)
		w.holds(nil, numbered(3))
	},
	"policies that lose keys stay on their queues": func(t *testing.T, w wayBack) {
		for name, p := range map[string]object{
			"rest":     {"pattern": ".*", "priority": 0, "definition": object{"max-length": 1000}},
			"mirrored": {"pattern": "^m", "priority": 1, "definition": object{"ha-mode": "all", "ha-min-in-sync": 1}},
			"unique":   {"pattern": "^u", "priority": 1, "definition": object{"message-deduplication": true}},
			"typed":    {"pattern": "^t", "priority": 1, "definition": object{"max-length": 99}, "apply-to": "quorum_queues"},
		} {
			w.here.ask("PUT", "policies/{}/"+name, p, nil)
		}
		for _, prefix := range []string{"m", "u", "t"} {
			w.here.fill(prefix+"-classic", false, nil, numbered(1))
			w.here.fill(prefix+"-quorum", false, quorumType, numbered(1))
		}
		w.expect(0, nil, "Moved 6 messages")
		want := map[string]string{"m-classic": "mirrored", "m-quorum": "rest", "u-classic": "unique", "u-quorum": "unique", "t-classic": "rest", "t-quorum": "typed"}
		must.Await(t, func() (bool, any) { return reflect.DeepEqual(w.there.policiesOf(), want), w.there.policiesOf() })
	},
	"a virtual host keeps its default queue type": func(t *testing.T, w wayBack) {
		route := "vhosts/{}-typed"
		w.here.ask("PUT", route, object{"default_queue_type": "quorum"}, nil)
		defer w.here.ask("DELETE", route, nil, nil)
		w.expect(0, nil)
		defer w.there.ask("DELETE", route, nil, nil)
		var vhost object
		w.there.ask("GET", route, nil, &vhost)
		if vhost["default_queue_type"] != "quorum" {
			t.Errorf("the target has %v", vhost)
		}
	},
	"the user of the URLs needs no permission, and is not demoted": func(t *testing.T, w wayBack) {
		name := "boss-" + w.here.vhost
		w.there.ask("PUT", "users/"+name, object{"password": "secret", "tags": "administrator"}, nil)
		defer w.there.ask("DELETE", "users/"+name, nil, nil)
		w.here.ask("PUT", "users/"+name, object{"password_hash": "", "tags": ""}, nil)
		defer w.here.ask("DELETE", "users/"+name, nil, nil)
		w.here.fill("q", false, nil, numbered(3))
		login := strings.NewReplacer("guest:guest", name+":secret")
		w.source.amqp, w.source.api = login.Replace(w.there.amqp), login.Replace(w.there.api)
		w.expect(0, []string{"--overwrite"})
		if !w.there.logsIn(name, "secret") {
			t.Error("the user is locked out")
		}
		w.holds(nil, numbered(3))
	},
	"a user with a quota arrives, is named once it is deleted here, and does not come back": func(_ *testing.T, w wayBack) {
		name := "leaver-" + w.here.vhost
		w.here.ask("PUT", "users/"+name, object{"password_hash": "", "tags": "administrator"}, nil)
		w.here.ask("PUT", "user-limits/"+name+"/max-publish-rate", object{"value": 100}, nil)
		w.here.ask("PUT", "vhost-limits/{}/max-stored-bytes", object{"value": 1 << 30}, nil)
		w.expect(0, nil, "add     user '"+name+"' (administrator)")
		defer w.there.ask("DELETE", "users/"+name, nil, nil)
		w.here.ask("DELETE", "users/"+name, nil, nil)
		w.expect(0, []string{"--quiet"}, name+"' (administrator) was deleted on the source, and still works")
		w.flag = "--from"
		w.expect(0, []string{"--dry-run"}, "keep    user '"+name+"' deleted")
	},
	"working passwords and the cluster's identity stay": func(t *testing.T, w wayBack) {
		old, added := "old-"+w.here.vhost, "new-"+w.here.vhost
		w.there.ask("PUT", "users/"+old, object{"password": "before", "tags": "management"}, nil)
		for _, name := range []string{old, added} {
			w.here.ask("PUT", "users/"+name, object{"password": "after", "tags": "monitoring"}, nil)
			defer w.here.ask("DELETE", "users/"+name, nil, nil)
			defer w.there.ask("DELETE", "users/"+name, nil, nil)
		}
		w.here.ask("PUT", "cluster-name", object{"name": "not RabbitMQ's"}, nil)
		identity := func() (name, id object) {
			w.there.ask("GET", "cluster-name", nil, &name)
			w.there.ask("GET", "global-parameters/internal_cluster_id", nil, &id)
			return name, id
		}
		before := fmt.Sprint(identity())
		w.expect(0, []string{"--overwrite"}, "user '"+old+"' keeps the password", "user '"+added+"' has no password")
		if !w.there.logsIn(old, "before") || !w.there.logsIn("guest", "guest") || w.there.logsIn(added, "") {
			t.Error("a password has changed")
		}
		if fmt.Sprint(identity()) != before {
			t.Errorf("%s has become %s", before, fmt.Sprint(identity()))
		}
		w.there.ask("PUT", "users/"+added, object{"password": "set", "tags": "monitoring"}, nil)
		w.expect(0, []string{"--overwrite"})
		if !w.there.logsIn(added, "set") {
			t.Error("the next run has removed the new password")
		}
		out, code := amqpd.Run(t, "ctl", "export_definitions", t.TempDir()+"/export.json", "--data-dir", w.data)
		if code != 0 || !strings.Contains(out, "RabbitMQ cannot check") || !strings.Contains(out, "'"+old+"'") {
			t.Errorf("the export exits with %d and says:\n%s", code, out)
		}
	},
}

func TestWayBack(t *testing.T) {
	n := startWayBack(t, os.Getenv("MIGRATE_TO"), os.Getenv("MIGRATE_TO_HTTP"))
	for name, run := range backCases {
		t.Run(name, func(t *testing.T) { run(t, n.wayBack(t)) })
	}
}

// A queue that begins to deduplicate during the move stands for any that drops what it commits.
func TestWayBack_DroppedMessagesStay(t *testing.T) {
	w := startWayBack(t, "", "").wayBack(t)
	w.here.fill("q", false, nil, nil)
	for _, body := range numbered(2) {
		w.here.publish("", "q", amqp.Publishing{Headers: amqp.Table{"x-deduplication-header": "same"}, Body: []byte(body)})
	}
	out := w.duringMove(func() { w.there.policy("policies", "unique", 0, object{"message-deduplication": true}) })
	if !strings.Contains(out, "has not kept all of the last batch") {
		t.Errorf("the queue is not named:\n%s", out)
	}
	w.expect(exitLeft, nil, "would drop messages as duplicates")
	w.holds(numbered(2), numbered(1))
}

// The checkpoint's queue has no replica, and must not keep a move from resuming on another node.
func TestWayBack_NodeOfTheCheckpointIsDown(t *testing.T) {
	cluster := amqpd.StartCluster(t, 3, "--sync", "os").Nodes
	survivor, dying := cluster[0], cluster[2]
	w := startWayBack(t, "amqp://guest:guest@"+survivor.Addr, "http://guest:guest@"+survivor.HTTP).wayBack(t)
	w.there.fill("q", false, nil, nil)
	w.here.fill("q", false, nil, numbered(10))
	w.source.amqp = "amqp://guest:guest@" + dying.Addr
	w.inject(fault{Method: txCommit, Do: "kill"})
	dying.Stop()
	w.source.amqp = w.there.amqp
	w.expect(0, nil, "Moved 10 messages")
	w.holds(nil, numbered(10))
}

func TestWayBack_WrongArguments(t *testing.T) {
	n := amqpd.Start(t, "--sync", "os")
	url, api := "amqp://guest:guest@"+n.Addr, "http://guest:guest@"+n.HTTP
	for text, c := range map[string]struct {
		code  int
		flags []string
	}{
		"--to and --to-http name": {78, []string{"--to", url}},
		"cannot be combined":      {78, []string{"--to", url, "--to-http", api, "--from", url}},
		"the target is this node": {78, []string{"--to", url, "--to-http", api}},
		"password is refused":     {exitLeft, []string{"--to", "amqp://guest:wrong@" + n.Addr, "--to-http", api}},
	} {
		out, code := amqpd.Run(t, append([]string{"migrate", "--data-dir", n.Data()}, c.flags...)...)
		if code != c.code || !strings.Contains(out, text) {
			t.Errorf("%v: exit code %d, want %d and %q:\n%s", c.flags, code, c.code, text, out)
		}
	}
}

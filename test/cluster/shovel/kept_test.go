package shovel

import (
	"encoding/json"
	"strconv"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// Every second message has no binding at the destination. All bodies are alike, so only the headers tell the messages apart.
func TestShovel_UnroutableMessagesAreDeadLetteredAtTheSource(t *testing.T) {
	t.Parallel()
	for _, sides := range []string{"", "src"} {
		s := startSite(t)
		s.queue("dead", nil)
		s.queue("s.out", nil)
		s.queue("s.in", amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
		must.OK(t, s.Channel().QueueBind("s.out", "", "amq.headers", false, amqp.Table{"half": "0"}))
		const count = 2000
		var messages []amqp.Publishing
		for i := range count {
			messages = append(messages, amqp.Publishing{MessageId: strconv.Itoa(i), Headers: amqp.Table{"half": strconv.Itoa(i % 2)}, Body: []byte("same")})
		}
		s.publish("", "s.in", messages...)
		s.shovel("s", over10("s", sides, object{"dest-queue": nil, "dest-exchange": "amq.headers"}))
		for half, queue := range []string{"s.out", "dead"} {
			for i, d := range s.take(queue, count/2) {
				must.Equal(t, d.MessageId, strconv.Itoa(2*i+half))
			}
		}
		s.Shows("/api/queues/%2F/s.in", `"messages":0\b`)
		must.Equal(t, s.ready("dead")+s.ready("s.out"), 0)
	}
}

// undoInto waits until the bin has a removal with n messages, and brings those into a queue.
func (s site) undoInto(queue string, n int) {
	s.t.Helper()
	s.Shows("/api/bin", `"messages":`+strconv.Itoa(n)+`\b`)
	var removals []struct{ ID string }
	must.OK(s.t, json.Unmarshal(s.Ask("GET", "/api/bin", ""), &removals))
	s.Ask("POST", "/api/bin/"+removals[0].ID+"/undo", `{"to":"`+queue+`"}`)
}

func TestShovel_UnroutableMessagesWithoutADeadLetterExchangeGoToTheBin(t *testing.T) {
	t.Parallel()
	for _, sides := range []string{"", "src"} {
		s := startSite(t)
		s.queue("s.in", nil)
		s.send("", "s.in", 0, 50)
		s.shovel("s", over10("s", sides, object{"dest-queue": nil, "dest-exchange": "amq.direct"}))
		s.undoInto("rescued", 50)
		s.expect("rescued", 0, 50)
	}
}

func TestShovel_DeletionLeavesItsBacklogInTheBin(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.shovel("s", object{"src-queue": nil, "src-exchange": "amq.direct", "src-exchange-key": "k", "dest-uri": "amqp://127.0.0.1:1"})
	s.Shows("/api/exchanges/%2F/amq.direct/bindings/source", `"routing_key":"k"`)
	s.send("amq.direct", "k", 0, 50)
	s.Ask("DELETE", "/api/parameters/shovel/%2F/s", "")
	s.undoInto("rescued", 50)
	s.expect("rescued", 0, 50)
}

func TestShovel_ChangeKeepsTheMessagesThatWait(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.queue("s.out", nil)
	set := func(key, destination string) {
		s.shovel("s", object{"src-queue": nil, "src-exchange": "amq.direct", "src-exchange-key": key, "dest-uri": destination})
		s.Shows("/api/exchanges/%2F/amq.direct/bindings/source?columns=routing_key", `^\[\{"routing_key":"`+key+`"\}\]\s*$`)
	}
	const down = "amqp://127.0.0.1:1"
	set("first", down)
	s.send("amq.direct", "first", 0, 25)
	set("second", down)
	s.send("amq.direct", "first", 100, 101) // no longer meant for the shovel
	s.send("amq.direct", "second", 25, 50)
	s.Kill()
	s.Restart()
	set("second", "amqp://")
	s.expect("s.out", 0, 50)
	s.Shows("/api/overview?columns=object_totals", `"queues":2\b`)
}

// fromRemote returns the keys of a shovel that reads amq.direct on another broker as a user.
func fromRemote(far site, login, key, destination string) object {
	return object{"src-uri": "amqp://" + login + "@" + far.Addr, "src-queue": nil, "src-exchange": "amq.direct", "src-exchange-key": key, "dest-uri": destination}
}

func (s site) awaitOnlyBinding(key string) {
	s.t.Helper()
	s.Shows("/api/exchanges/%2F/amq.direct/bindings/source?columns=routing_key", `^\[\{"routing_key":"`+key+`"\}\]\s*$`)
}

func (s site) awaitNoBinding() {
	s.t.Helper()
	s.Shows("/api/exchanges/%2F/amq.direct/bindings/source", `^\[\]\s*$`)
}

// addNarrowUser adds the user "narrow", who may read amq.direct and amq.fanout through queues that the broker names. A pattern widens
// the permissions to configure and to write.
func (s site) addNarrowUser(wider string) {
	s.t.Helper()
	s.Ask("PUT", "/api/users/narrow", `{"password":"secret","tags":""}`)
	own := `^amq\\.gen` + wider
	s.Ask("PUT", "/api/permissions/%2F/narrow", `{"configure":"`+own+`","write":"`+own+`","read":"^amq\\."}`)
}

func TestShovel_BacklogOnAnotherBroker(t *testing.T) {
	t.Parallel()
	checkRemoteBacklog(t, startSite(t), startSite(t))
}

// checkRemoteBacklog checks that a shovel of s misses nothing that is published to an exchange of far, and leaves no queue there.
func checkRemoteBacklog(t *testing.T, s, far site) {
	const down, guest = "amqp://127.0.0.1:1", "guest:guest"
	s.queue("s.out", nil)
	s.shovel("s", fromRemote(far, guest, "first", down))
	s.awaitReason("s", "destination")
	far.send("amq.direct", "first", 0, 10)

	s.Kill()
	far.send("amq.direct", "first", 10, 20)
	s.Restart()

	s.shovel("s", fromRemote(far, guest, "second", "amqp://"))
	s.awaitRunning("s")
	far.awaitOnlyBinding("second")
	far.send("amq.direct", "first", 100, 101) // no longer meant for the shovel
	far.send("amq.direct", "second", 20, 30)
	s.expect("s.out", 0, 30)

	s.Ask("PUT", pausedShovel+"/pause", "")
	s.awaitPaused("s")
	far.send("amq.direct", "second", 30, 40)
	s.Ask("PUT", pausedShovel+"/resume", "")
	s.expect("s.out", 30, 40)

	s.shovel("s", fromRemote(far, guest, "second", down))
	s.awaitReason("s", "destination")
	far.send("amq.direct", "second", 40, 70)
	s.Ask("DELETE", pausedShovel+"/restart", "")
	s.shovel("s", fromRemote(far, guest, "second", "amqp://"))
	s.expect("s.out", 40, 70)

	// Each state of a shovel ends in its own way, and a shovel of the same name starts afresh.
	for _, state := range []string{"running", "paused", "terminated"} {
		keys := fromRemote(far, guest, state, "amqp://")
		if state == "terminated" {
			keys["dest-uri"], keys["reconnect-delay"] = down, 0
		}
		s.shovel("s", keys)
		far.awaitOnlyBinding(state)
		if state == "paused" {
			s.awaitRunning("s")
			s.Ask("PUT", pausedShovel+"/pause", "")
		}
		s.awaitStatus("s", "is "+state, func(st shovelStatus) bool { return st.State == state })
		s.Ask("DELETE", pausedShovel, "")
		far.awaitNoBinding()
		s.awaitGone("s")
	}

	// A user who may not declare the queue, or may not read it, gets an exclusive one.
	for _, wider := range []string{"", "|^amqpd"} {
		far.addNarrowUser(wider)
		s.shovel("s", fromRemote(far, "narrow:secret", "k", "amqp://"))
		s.awaitRunning("s")
		far.send("amq.direct", "k", 0, 5)
		s.expect("s.out", 0, 5)
		far.Shows("/api/queues?columns=exclusive", `^\[\{"exclusive":true\}\]\s*$`)
		s.Ask("DELETE", pausedShovel, "")
		far.awaitNoBinding()
		s.awaitGone("s")
	}
}

func TestShovel_BacklogOnAnotherBrokerOutlastsAWrongPermission(t *testing.T) {
	t.Parallel()
	s, far := startSite(t), startSite(t)
	permit := func(pattern string) {
		far.Ask("PUT", "/api/permissions/%2F/narrow", `{"configure":"`+pattern+`","write":"`+pattern+`","read":"`+pattern+`"}`)
	}
	far.addNarrowUser("")
	permit(".*")
	s.shovel("s", fromRemote(far, "narrow:secret", "k", "amqp://127.0.0.1:1"))
	s.awaitReason("s", "destination")
	far.send("amq.direct", "k", 0, 10)
	permit("^$")
	s.shovel("s", fromRemote(far, "narrow:secret", "k", "amqp://"))
	s.awaitReason("s", "ACCESS_REFUSED")
	permit(".*")
	s.awaitReady("s.out", 10)
	s.expect("s.out", 0, 10)
}

func TestShovel_NamesakesInTwoClustersEachGetEveryMessage(t *testing.T) {
	t.Parallel()
	far, sites := startSite(t), []site{startSite(t), startSite(t)}
	for _, s := range sites {
		s.shovel("s", fromRemote(far, "guest:guest", "k", "amqp://"))
		s.awaitRunning("s")
	}
	far.send("amq.direct", "k", 0, 20)
	for _, s := range sites {
		s.expect("s.out", 0, 20)
	}
}

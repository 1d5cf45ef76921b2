package shovel

import (
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

const hour = 3_600_000 // ms

var (
	keyed    = amqp.Table{"x-message-deduplication": true, "x-cache-ttl": hour, "x-deduplication-header": "order"}
	prepared = amqp.Table{"x-prepared-messages": true}
)

// put publishes the message with a number.
func (s site) put(queue string, n int, headers amqp.Table) {
	s.publish("", queue, amqp.Publishing{DeliveryMode: amqp.Persistent, Headers: headers, Body: []byte(strconv.Itoa(n))})
}

// carry moves a number of messages with a shovel.
func (s site) carry(from, to string, n int) {
	s.shovel("carry", object{"src-uri": "amqp://" + s.Addr, "src-queue": from, "dest-queue": to, "src-delete-after": n})
	s.awaitGone("carry")
}

// transfer runs a move, or a redrive if to is "", until it is done or paused. It returns its last error.
func (s site) transfer(from, to string) string {
	request := `{"action":"move","destination":{"queue":"` + to + `"}}`
	if to == "" {
		request = `{"action":"redrive"}`
	}
	var x struct{ ID, State, Error string }
	must.OK(s.t, json.Unmarshal(s.Ask("POST", "/api/queues/%2F/"+from+"/transfers", request), &x))
	must.Await(s.t, func() (bool, any) { // until the transfer ends
		must.OK(s.t, json.Unmarshal(s.Ask("GET", "/api/transfers/"+x.ID, ""), &x))
		return x.State != "running", x
	})
	return x.Error
}

// dying returns arguments with which a queue's dead letters go to another.
func dying(arguments amqp.Table, to string) amqp.Table {
	all := amqp.Table{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": to}
	maps.Copy(all, arguments)
	return all
}

func (s site) reject(queue string, requeue bool) {
	ch := s.Channel()
	must.Await(s.t, func() (bool, any) { // until a message to reject
		d, found, err := ch.Get(queue, false)
		return found && d.Reject(requeue) == nil, err
	})
	must.OK(s.t, ch.Close())
}

// meanings each get three names for queues. The queues that home declares are on another node than s.
var meanings = map[string]func(s, home site, a, b, c string){
	"key": func(s, home site, a, b, c string) {
		home.queue(a, dying(keyed, b))
		home.queue(b, nil)
		for i, leave := range []func(){func() { s.reject(a, false) }, func() { s.carry(a, b, 1) }, func() { s.transfer(a, b) }} {
			s.put(a, i, amqp.Table{"order": i})
			leave()
			s.carry(b, c, 1)
			s.carry(c, a, 1)
			s.put(a, i, s.take(a, 1)[0].Headers) // from a client it is a duplicate
			s.expect(a, 0, 0)
		}
	},
	"outbox": func(s, home site, a, b, _ string) { // headers that have not acted yet do so behind the link
		home.queue(a, nil)
		home.queue(b, amqp.Table{"x-message-deduplication": true, "x-prepared-messages": true, "x-delayed-delivery": true})
		for i, headers := range []amqp.Table{
			{"x-prepare": "yes"}, {"x-deduplication-header": "k"}, {"x-deduplication-header": "k"}, {"x-commit": "yes"}, {"x-prepare": "open"}, {"x-delay": hour},
		} {
			s.put(a, i, headers)
		}
		s.carry(a, b, 6)
		s.awaitReady(b, 2)
		s.expect(b, 0, 2)
	},
	"delay": func(s, home site, a, b, _ string) {
		home.queue(a, amqp.Table{"x-delayed-delivery": true})
		s.put(a, 0, amqp.Table{"x-delay": 1})
		s.carry(a, b, 1)
		if got := s.take(b, 1)[0].Headers; fmt.Sprint(got) != "map[x-delay:-1 x-spent:delay]" {
			s.t.Errorf("the headers are %v", got)
		}
	},
	"committed": func(s, home site, a, b, _ string) {
		home.queue(a, prepared)
		home.queue(b, prepared)
		s.put(a, 0, amqp.Table{"x-prepare": "t"})
		s.put(a, 0, amqp.Table{"x-commit": "t"})
		s.carry(a, b, 1)
		s.expect(b, 0, 1)
	},
	"rolled-back": func(s, home site, a, b, c string) {
		home.queue(a, dying(amqp.Table{"x-prepared-messages": true, "x-prepare-timeout": 20}, b))
		home.queue(b, dying(nil, a))
		home.queue(c, nil)
		for _, id := range []string{"x", "y"} {
			s.publish("", a, amqp.Publishing{Expiration: "1", Headers: amqp.Table{"x-prepare": id}})
		}
		s.put(a, 0, amqp.Table{"x-prepare": "t"})
		s.put(a, 0, amqp.Table{"x-commit": "t"})
		s.reject(a, false)
		s.awaitReady(b, 3)
		for _, to := range []string{"", a} {
			if why := s.transfer(b, to); !strings.Contains(why, "rolled back") {
				s.t.Errorf("the transfer's error is %q", why)
			}
		}
		s.reject(b, false)
		s.transfer(b, c)
		s.carry(c, a, 1)
		s.expect(a, 0, 1)
	},
	"producer": func(s, home site, a, b, c string) {
		home.queue(c, streamType)
		for i, from := range []string{a, b} {
			home.queue(from, streamType)
			s.put(from, i, amqp.Table{"x-stream-producer": "shop", "x-stream-sequence": 9 - i})
			s.shovel(from, object{"src-queue": from, "dest-queue": c, "src-consumer-args": object{"x-stream-offset": "first"}})
			s.awaitReady(c, i+1)
		}
	},
	"group": func(s, home site, a, b, _ string) {
		home.queue(a, amqp.Table{"x-group-by": "who", "x-delayed-retry-min": hour})
		s.queue(b, amqp.Table{"x-max-length-bytes": 4, "x-overflow": "reject-publish"})
		for _, m := range [][2]int{{7, 1}, {8, 1}, {0, 2}, {1, 2}, {22222, 2}, {3, 2}} {
			s.put(a, m[0], amqp.Table{"who": m[1]})
		}
		s.reject(a, true) // so group 1 waits, also in a queue without groups, and the third of group 2 does not fit
		s.transfer(a, b)
		s.expect(b, 0, 2)
		s.awaitReady(a, 2)
	},
	"uncounted": func(s, home site, a, b, _ string) {
		home.queue(a, amqp.Table{"x-queue-type": "quorum", "x-delivery-limit": 0})
		s.put(a, 0, nil)
		s.shovel(a, object{"src-uri": "amqp://" + s.Addr, "src-queue": a, "dest-queue": nil, "dest-exchange": b, "reconnect-delay": 0})
		s.awaitReason(a, "no exchange")
		if d := s.take(a, 1)[0]; !d.Redelivered || d.Headers["x-delivery-count"] != nil {
			s.t.Errorf("got %+v", d)
		}
	},
}

func TestMovedMessageKeepsItsMeaning(t *testing.T) {
	t.Parallel()
	nodes := binary.StartCluster(t, 2).Nodes
	for name, run := range meanings {
		t.Run(name, func(t *testing.T) { run(site{nodes[0], t}, site{nodes[1], t}, name+".a", name+".b", name+".c") })
	}
}

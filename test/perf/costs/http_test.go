package costs

import (
	"bytes"
	"fmt"
	"net/http"
	"strconv"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// statisticsDelay is the time after which RabbitMQ's HTTP API knows of new clients.
const statisticsDelay = 6 * time.Second

// list returns the cost of one item of a list. Each item has the text marker once.
func list(s *site, path, marker string) float64 {
	items := bytes.Count(s.ask(http.MethodGet, path, nil), []byte(marker))
	if items < s.size {
		s.t.Fatalf("%s has %d items, and should have %d", path, items, s.size)
	}
	return s.poll(path) / float64(items)
}

// Each user has patterns of its own, like those that RabbitMQ's documentation suggests.
func listPermissions(s *site) float64 {
	var users, permissions []object
	for i := range s.size {
		user := fmt.Sprint("app", i)
		pattern := `^(amq\.gen.*|amq\.default|` + user + `\..*)$`
		users = append(users, object{"name": user, "tags": []string{}, "password_hash": "", "hashing_algorithm": "rabbit_password_hashing_sha256"})
		permissions = append(permissions, object{"user": user, "vhost": s.vhost, "configure": pattern, "write": pattern, "read": pattern})
	}
	s.ask(http.MethodPost, "/api/definitions", object{"users": users, "permissions": permissions})
	return list(s, "/api/permissions", `"configure"`)
}

func declareOverHTTP(s *site) float64 {
	next := 0
	return s.repeat(func() {
		next++
		s.ask(http.MethodPut, fmt.Sprint("/api/queues/VHOST/q", next), object{"durable": true})
	})
}

// A monitor polls a queue without consumers, such as a dead-letter queue, while another queue has many consumers.
func readQuietQueue(s *site) float64 {
	s.declare("quiet", nil)
	s.declare("busy", nil)
	for i := range s.size {
		s.consume(s.channel(i), "busy", false)
	}
	time.Sleep(statisticsDelay)
	return s.poll("/api/queues/VHOST/quiet")
}

func readBusyQueue(s *site) float64 {
	s.declare("q", nil)
	for i := range 200 {
		must.OK(s.t, s.channel(i).Publish("", "q", false, false, amqp.Publishing{}))
	}
	time.Sleep(statisticsDelay)
	return s.poll("/api/queues/VHOST/q")
}

// readBacklog polls a queue that has a policy and a backlog, as the console's page of that queue does.
func readBacklog(policy object) workload {
	return func(s *site) float64 {
		setPolicy(s, policy)
		s.backlog("q")
		return s.poll("/api/queues/VHOST/q")
	}
}

// topology returns the definitions of count queues, each of which has a binding.
func topology(count int) object {
	var queues, bindings []object
	for i := range count {
		name := fmt.Sprint("q", i)
		queues = append(queues, object{"name": name, "durable": true, "auto_delete": false, "arguments": object{}})
		bindings = append(bindings, object{"source": "amq.topic", "destination": name, "destination_type": "queue", "routing_key": "k." + name, "arguments": object{}})
	}
	return object{"queues": queues, "bindings": bindings}
}

// fillQueues declares as many queues as the site's size says, with one message in each.
func fillQueues(s *site) {
	s.ask(http.MethodPost, "/api/definitions/VHOST", topology(s.size))
	must.OK(s.t, s.home.Tx())
	for i := range s.size {
		must.OK(s.t, s.home.Publish("", fmt.Sprint("q", i), false, false, durableMessage))
	}
	must.OK(s.t, s.home.TxCommit())
}

func listQueues(s *site) float64 {
	fillQueues(s)
	return list(s, "/api/queues", `"durable"`)
}

// fillBin leaves as many removals in the bin as the site's size says, each from a queue of its own.
func fillBin(s *site) {
	fillQueues(s)
	for i := range s.size {
		_, err := s.home.QueuePurge(fmt.Sprint("q", i), false)
		must.OK(s.t, err)
	}
}

func listBin(s *site) float64 {
	fillBin(s)
	return list(s, "/api/bin", `"messages"`)
}

// The console asks this before and after each purge or deletion.
func readRemovals(s *site) float64 {
	fillBin(s)
	return s.poll("/api/bin?vhost=VHOST&queue=q7")
}

func listShovels(s *site) float64 {
	endpoint, _ := startEndpoint(s)
	definitions := topology(s.size)
	var shovels []object
	for i := range s.size {
		shovels = append(shovels, object{"component": "shovel", "vhost": s.vhost, "name": strconv.Itoa(i), "value": httpShovel(s, fmt.Sprint("q", i), endpoint)})
	}
	definitions["parameters"] = shovels
	s.ask(http.MethodPost, "/api/definitions/VHOST", definitions)
	must.Await(s.t, func() (bool, any) {
		running := bytes.Count(s.ask(http.MethodGet, "/api/shovels?columns=state", nil), []byte(`"running"`))
		return running == s.size, running
	})
	return list(s, "/api/shovels", `"state"`)
}

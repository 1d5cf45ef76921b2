package differential

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"

	amqp10 "github.com/Azure/go-amqp"

	"amqpd/amqp"
	"amqpd/test/node"
)

// object is a table of arguments, a policy's definition, or the fields of a message.
type object = map[string]any

func text(v any) string {
	encoded, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return string(encoded)
}

func table(o object) amqp.Table {
	t, err := amqp.TableFromJSON([]byte(text(o)))
	if err != nil {
		panic(err)
	}
	return t
}

func objectOf(t amqp.Table) object {
	o := object{}
	err := json.Unmarshal(t.AppendJSON(nil), &o)
	if err != nil {
		panic(err)
	}
	return o
}

// The clients of a session. In a cluster the admin is on the first node, and so are the queues; the others are not.
const (
	worker1 = iota
	worker2
	publisher // in confirm mode
	admin
)

var clientNames = [...]string{"worker1", "worker2", "publisher", "admin"}

// session is one program on one broker, in a virtual host of its own.
type session struct {
	*program
	nodes     []*node.Node
	vhost     string
	reference bool

	clients   [len(clientNames)]*client
	native    *amqp10.Conn      // opened by the first step that needs it
	ready     map[string]uint32 // the queues that exist, and their lengths at the last look
	seen      view              // since the step began
	delivered map[[2]any]bool   // by queue and body
	restarted bool
	err       error // the first one
}

// view is what clients have seen, by consumer, queue or client. Only the order within an entry is defined.
type view map[string]string

func openSession(p *program, nodes []*node.Node, vhost string) *session {
	s := &session{program: p, nodes: nodes, vhost: vhost, ready: map[string]uint32{}, seen: view{}, delivered: map[[2]any]bool{}}
	addVhost(nodes[0], vhost)
	return s
}

func addVhost(n *node.Node, vhost string) {
	n.Ask("PUT", "/api/vhosts/"+vhost, "{}")
	n.Ask("PUT", "/api/permissions/"+vhost+"/guest", `{"configure":".*","write":".*","read":".*"}`)
}

func (s *session) close() { s.nodes[0].Request("DELETE", "/api/vhosts/"+s.vhost, "") }

func (s *session) connect() {
	for i, name := range clientNames {
		at := s.nodes[0]
		if i != admin && len(s.nodes) > 1 {
			at = s.nodes[1+i%(len(s.nodes)-1)]
		}
		s.clients[i] = &client{s: s, name: name, addr: at.Addr, confirms: i == publisher}
		s.clients[i].connect()
	}
}

func (s *session) disconnect() {
	for _, c := range s.clients {
		c.disconnect()
	}
	if s.native != nil {
		s.native.Close()
		s.native = nil
	}
}

// failed records err, and reports whether the session has had an error.
func (s *session) failed(err error) bool {
	s.err = cmp.Or(s.err, err)
	return s.err != nil
}

func (s *session) saw(where, what string) { s.seen[where] += "\n\t\t" + what }

// received records a message from a queue, without what is allowed to differ.
func (s *session) received(where, queue string, m object) {
	deaths, _ := m["x-death"].([]any)
	for _, death := range deaths {
		delete(death.(object), "time")
	}
	for _, d := range s.known {
		if d.mask != nil {
			d.mask(s, queue, m)
		}
	}
	s.delivered[[2]any{queue, m["body"]}] = true
	s.saw(where, text(m))
}

// look makes a round trip through every channel and queue. It returns what was seen, with the queues' counts.
func (s *session) look() view {
	v := view{}
	for _, c := range s.clients[:publisher] {
		c.call(&amqp.ExchangeDeclare{Exchange: "amq.direct", Passive: true})
	}
	for queue := range s.ready {
		ok, exists := s.clients[admin].call(&amqp.QueueDeclare{Queue: queue, Passive: true}).(*amqp.QueueDeclareOk)
		if !exists {
			delete(s.ready, queue)
			continue
		}
		s.ready[queue] = ok.MessageCount
		v["length of "+queue] = fmt.Sprint(ok.MessageCount)
		if !s.quorum[queue] || !s.avoids(getIsNoConsumer) {
			v["consumers of "+queue] = fmt.Sprint(ok.ConsumerCount)
		}
	}
	maps.Copy(v, s.seen)
	return v
}

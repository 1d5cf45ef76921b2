package replication

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"amqpd/test/internal/faults"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// server is a node of the cluster under test, either amqpd or RabbitMQ.
type server interface {
	faults.Node
	Addresses() (amqp, http string)
	Name() string
}

// amqpdServer is a server that runs amqpd.
type amqpdServer struct {
	*node.Node
	name string
}

func (o amqpdServer) Addresses() (amqp, http string) { return o.Addr, o.HTTP }
func (o amqpdServer) Name() string                   { return o.name }

// request sends a request to a server's management API.
func request(t testing.TB, n server, method, path, body string, timeout time.Duration) (text []byte, err error) {
	t.Helper()
	_, at := n.Addresses()
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+at+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	client := http.Client{Timeout: timeout}
	answer, err := client.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	if text, err = io.ReadAll(answer.Body); err == nil && answer.StatusCode/100 != 2 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, answer.Status, text)
	}
	return text, err
}

// ask tries a request on each node until it succeeds, because some nodes may be down.
func (s *scenario) ask(method, path, body string) string {
	s.t.Helper()
	var err error
	for began := time.Now(); time.Since(began) < timeout; time.Sleep(50 * time.Millisecond) {
		for _, n := range s.Nodes {
			var text []byte
			if text, err = request(s.t, n, method, path, body, 10*time.Second); err == nil {
				return string(text)
			}
		}
	}
	s.t.Fatal(err)
	return ""
}

// queueStatus is a node's view of a queue.
type queueStatus struct {
	Node    string   // the leader
	State   string   // "down" if there is no leader
	Mirrors []string `json:"slave_nodes"`
	Synced  []string `json:"synchronised_slave_nodes"`
}

// status asks a node about a queue. ok is false if the node does not answer or the queue has no
// leader.
func (s *scenario) status(n server, queue string) (q queueStatus, ok bool) {
	text, err := request(s.t, n, http.MethodGet, "/api/queues/%2F/"+queue, "", 2*time.Second)
	if err != nil || json.Unmarshal(text, &q) != nil {
		return q, false
	}
	return q, q.State != "down" && q.State != "stopped" && q.Node != ""
}

// index returns the index of the named node, or -1.
func (s *scenario) index(name string) int {
	for i, n := range s.Nodes {
		if n.Name() == name {
			return i
		}
	}
	return -1
}

// leaderOf waits until two nodes agree on a queue's leader, and returns its index.
func (s *scenario) leaderOf(queue string) int {
	s.t.Helper()
	leader := -1
	must.Eventually(s.t, queue+" has a leader", func() bool {
		answers := make(chan string, len(s.Nodes))
		for _, n := range s.Nodes { // all at once, so that a frozen node costs no time
			go func() {
				q, ok := s.status(n, queue)
				if !ok {
					q.Node = ""
				}
				answers <- q.Node
			}()
		}
		said := map[string]int{}
		for range s.Nodes {
			name := <-answers
			if said[name]++; s.index(name) >= 0 && said[name] == 2 {
				leader = s.index(name)
				return true
			}
		}
		return false
	})
	return leader
}

// awaitInSync waits until each queue has exactly the given number of replicas, all in sync.
func (s *scenario) awaitInSync(replicas int, queues ...string) {
	s.t.Helper()
	for _, name := range queues {
		logged := time.Now()
		must.Eventually(s.t, fmt.Sprintf("%s has %d replicas in sync", name, replicas), func() bool {
			leader := s.Nodes[s.leaderOf(name)]
			if time.Since(logged) > 20*time.Second {
				logged = time.Now()
				state, err := request(s.t, leader, http.MethodGet, "/api/queues/%2F/"+name+"?columns=node,state,messages,effective_policy_definition,copies", "", 2*time.Second)
				s.t.Logf("%s does not have %d replicas in sync yet: %s (error: %v)", name, replicas, state, err)
			}
			if s.isRabbitMQ {
				return s.quorumInSync(leader, name) == replicas
			}
			q, ok := s.status(leader, name)
			return ok && len(q.Mirrors) == replicas-1 && len(q.Synced) == replicas-1
		})
	}
}

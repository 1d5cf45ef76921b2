package mgmt

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"amqpd/test/town"
)

// clusterNow is the response of GET /api/cluster.
type clusterNow struct {
	Leader     string
	Clustered  bool
	Queues     int
	QueuesDown int `json:"queues_down"`
	Applied    int `json:"applied_index"`
	Nodes      []struct {
		Name, Version                               string
		Running, Self, Leader, Voter, Needed, Heard bool
		Since                                       int64
		Leads                                       int `json:"queues_led"`
		InSync                                      int `json:"copies_in_sync"`
		Alone                                       int `json:"queues_alone"`
	}
}

// standings summarises each node as text: its name, its state, the queues it leads and the queues only
// it has.
func (n *fixture) standings() (c clusterNow, nodes string) {
	n.t.Helper()
	text := n.want(200, "", "GET", "/api/cluster", "").Body.Bytes()
	if err := json.Unmarshal(text, &c); err != nil {
		n.t.Fatalf("%v in %s", err, text)
	}
	for _, x := range c.Nodes {
		nodes += x.Name
		for _, is := range []struct {
			word string
			on   bool
		}{{" away", !x.Running}, {" unheard", !x.Heard}, {" needed", x.Needed}} {
			if is.on {
				nodes += is.word
			}
		}
		nodes += fmt.Sprintf(" %d %d, ", x.Leads, x.Alone)
	}
	return c, nodes
}

func TestStandings_NodeAlone(t *testing.T) {
	n := newNode(t)
	n.want(201, "", "PUT", "/api/queues/%2F/q", `{"durable":true}`)
	c, nodes := n.standings()
	if nodes != "amqpd@test needed 1 1, " || c.Clustered || c.Leader != "amqpd@test" || c.Queues != 1 || c.QueuesDown != 0 {
		t.Errorf("%s %+v", nodes, c)
	}
	n.addUser("m", []string{"management"})
	n.want(401, "", "GET", "/api/cluster", "", as("m"))
}

// Both sides of a partition immediately show which nodes are down and which queues that affects.
func TestStandings_Partition(t *testing.T) {
	inCluster(t, 3, func(w *town.Town, apis []*fixture) {
		a, cut := apis[0], apis[2]
		for i := 1; i <= 3; i++ {
			a.want(201, "", "PUT", fmt.Sprintf("/api/queues/%%2F/q%d", i), fmt.Sprintf(`{"durable":true,"node":"amqpd@%d"}`, i))
		}
		const whole = "amqpd@1 1 1, amqpd@2 1 1, amqpd@3 1 1, "
		for i, n := range apis {
			w.Eventually("all are heard", func() bool { _, nodes := n.standings(); return nodes == whole })
			if c, _ := n.standings(); !c.Clustered || c.Leader == "" || c.Applied == 0 || c.Nodes[i].Version == "" || !c.Nodes[i].Self {
				t.Errorf("node %d shows %+v", i, c)
			}
		}
		events := newValve()
		close(events.open)
		stop := a.listen(events, "objects=node")
		defer stop()
		w.CutOff(2)
		began := time.Now()
		w.Eventually("the node is away", func() bool {
			_, nodes := a.standings()
			return strings.HasPrefix(nodes, "amqpd@1 needed 1 1, amqpd@2 needed 1 1, amqpd@3 away")
		})
		c, _ := a.standings()
		if since := time.UnixMilli(c.Nodes[2].Since); since.Before(began) || since.After(time.Now()) || c.QueuesDown != 1 {
			t.Errorf("it is away since %v, %d queues are down", since, c.QueuesDown)
		}
		w.Eventually("the other side hears nobody", func() bool {
			c, nodes := cut.standings()
			return c.Leader == "" && strings.Count(nodes, "unheard") == 2
		})
		cut.want(200, `{"partitions":["amqpd@1","amqpd@2"]}`, "GET", "/api/nodes/amqpd@3?columns=partitions", "")
		cut.want(200, `[{"name":"amqpd@1","running":false},{"name":"amqpd@2","running":false},{"name":"amqpd@3","running":true}]`, "GET", "/api/nodes?columns=name,running", "")
		w.Eventually("a change is refused because of that", func() bool { // a change already sent to the old leader fails with a different reason
			const why = `{"error":"service_unavailable","reason":"no majority of the cluster can be reached"}`
			r := cut.ask("PUT", "/api/queues/%2F/new", `{}`)
			return r.Code == http.StatusServiceUnavailable && r.Body.String() == why
		})
		w.Network.Mend()
		for _, n := range apis {
			w.Eventually("all are there again", func() bool { _, nodes := n.standings(); return nodes == whole })
		}
		for i, lines := range map[int][]string{
			0: {`msg="a node of the cluster is away" node=amqpd@3`, `has all their messages" node=amqpd@3 queues=1`, `msg="queues that waited for a node go on" node=amqpd@3 queues=1`},
			2: {`msg="no majority of the cluster can be reached`, `msg="a majority of the cluster can be reached again" after=`},
		} {
			for _, line := range lines {
				if !strings.Contains(w.Log(i), line) {
					t.Errorf("node %d does not log %s but\n%s", i+1, line, w.Log(i))
				}
			}
		}
		if said := events.text.take(); !strings.Contains(said, `{"kind":"node","action":"changed","name":"amqpd@3"}`) {
			t.Errorf("the events are %s", said)
		}
	})
}

package membership

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// switching is a cluster whose quorum queues get messages of every kind between its restarts.
type switching struct {
	*testing.T
	nodes []*node.Node
	sent  map[string][]string // bodies by queue
}

func (s *switching) put(ch *amqp.Channel, queue string, priorities ...uint8) {
	for _, p := range priorities {
		body := fmt.Sprintf("%d/%d", p, len(s.sent[queue]))
		c, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{Priority: p, Body: []byte(body)})
		must.OK(s, err)
		if !c.Wait() {
			s.Fatalf("%s has refused %s", queue, body)
		}
		s.sent[queue] = append(s.sent[queue], body)
	}
}

func (s *switching) get(ch *amqp.Channel, queue string) (d amqp.Delivery) {
	s.Helper()
	must.Await(s, func() (ok bool, _ any) {
		var err error
		d, ok, err = ch.Get(queue, false)
		must.OK(s, err)
		return ok, queue + " is empty"
	})
	return d
}

func (s *switching) use(n *node.Node, work func(*amqp.Channel)) {
	ch := n.Channel()
	must.OK(s, ch.Confirm(false))
	work(ch)
	must.OK(s, ch.Close())
}

func (s *switching) awaitReplicas(n *node.Node) {
	for queue := range s.sent {
		n.Shows("/api/queues/quorum/%2F/"+queue+"/status", `((leader|follower)","Membership":"voter".*){3}`)
	}
}

func (s *switching) command(n *node.Node, args ...string) {
	s.Helper()
	if out, code := amqpd.Run(s, append([]string{"ctl", "--data-dir", n.Data()}, args...)...); code != 0 {
		s.Fatalf("%v: %s", args, out)
	}
}

// roll switches each node, which then leads "mixed" beside replicas of the other generation.
func (s *switching) roll(generation string) {
	for i, n := range s.nodes {
		n.Stop()
		n.SetFlags("--rabbitmq-generation", generation)
		n.Restart()
		s.awaitReplicas(n)
		name := fmt.Sprint("amqpd@n", i+1)
		s.command(n, "transfer_leadership", "mixed", name)
		n.Shows("/api/queues/%2F/mixed", `"leader":"`+name)
		s.use(s.nodes[(i+1)%len(s.nodes)], func(ch *amqp.Channel) {
			s.put(ch, "mixed", 0, 1, 5, 9, 200)
			s.get(ch, "mixed")
			must.OK(s, s.get(ch, "mixed").Nack(true, true))
			s.put(ch, "retries", uint8(3*i))
			must.OK(s, s.get(ch, "retries").Nack(false, true))
		})
	}
	s.nodes[0].Shows("/api/health/checks/rabbitmq-generation", `"ok","generation":`+generation+"}")
}

func TestGeneration_RollingSwitchTo43AndBack(t *testing.T) {
	t.Parallel()
	s := &switching{t, amqpd.StartCluster(t, 3, "--rabbitmq-generation", "4").Nodes, map[string][]string{}}
	n := s.nodes[0]
	for queue, more := range map[string]string{"mixed": "", "nacked": `,"x-quorum-initial-group-size":1`, "retries": `,"x-delayed-retry-min":3600000`} {
		n.Ask("PUT", "/api/queues/%2F/"+queue, `{"durable":true,"arguments":{"x-queue-type":"quorum"`+more+`}}`)
		s.sent[queue] = nil
	}
	s.command(n, "grow_to_count", "3")
	s.awaitReplicas(n)
	s.use(n, func(ch *amqp.Channel) {
		s.put(ch, "mixed", 0, 9)
		must.OK(t, s.get(ch, "mixed").Reject(true))
		s.put(ch, "retries", 9)
		must.OK(t, s.get(ch, "retries").Reject(true))
	})
	s.roll("4.3")
	s.use(n, func(ch *amqp.Channel) {
		s.put(ch, "nacked", 1, 0, 9, 20)
		n.Shows("/api/queues/%2F/nacked", `"messages_by_priority":{"1":1,"4":1,"9":1,"20":1}`)
		must.OK(t, s.get(ch, "nacked").Reject(true))
		for i := range int64(30) {
			d := s.get(ch, "nacked")
			if d.Priority != 20 || d.Headers["x-acquired-count"] != i+1 || d.Headers["x-delivery-count"] != int64(1) {
				t.Fatalf("after %d nacks: %s with %v", i, d.Body, d.Headers)
			}
			must.OK(t, d.Nack(false, true))
		}
	})
	s.roll("4")
	n.Shows("/api/queues/%2F/retries", fmt.Sprintf(`"messages_delayed":%d,`, len(s.sent["retries"])))
	waiting := string(n.Ask("GET", "/api/queues/%2F/retries/browse?state=delayed", ""))
	if slices.ContainsFunc(s.sent["retries"], func(body string) bool { return !strings.Contains(waiting, `"`+body+`"`) }) {
		t.Errorf("of the retries %v these wait: %s", s.sent["retries"], waiting)
	}
	s.use(n, func(ch *amqp.Channel) {
		must.OK(t, s.get(ch, "nacked").Nack(false, true)) // the second that counts
		for _, queue := range []string{"mixed", "nacked"} {
			var got []string
			for more := true; more; {
				d := s.get(ch, queue)
				got, more = append(got, string(d.Body)), d.MessageCount > 0
			}
			slices.Sort(got)
			if want := slices.Sorted(slices.Values(s.sent[queue])); !slices.Equal(got, want) {
				t.Errorf("%s has %v, want %v", queue, got, want)
			}
		}
	})
}

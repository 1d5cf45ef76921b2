package amqp10

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	azure "github.com/Azure/go-amqp"

	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func azureSession(t *testing.T, n *node.Node) *azure.Session {
	conn, err := azure.Dial(t.Context(), "amqp://guest:guest@"+n.Addr, nil)
	must.OK(t, err)
	t.Cleanup(func() { conn.Close() })
	s, err := conn.NewSession(t.Context(), nil)
	must.OK(t, err)
	return s
}

// TestLedger kills the leader of a quorum queue while clients publish on all nodes. A consumer on another node holds
// deliveries and credit meanwhile, and must get exactly that credit's worth.
func TestLedger(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3, flags...).Nodes
	q := setup{t, nil, nodes[0], "quorum"}.queue()
	var accepted sync.Map
	got := map[string]int{}
	rounds := int(node.Setting(t, "AMQP10_FAILOVERS", 1))
	for round := range rounds {
		leader := awaitReplicas(t, nodes, q)
		ctx, stop := context.WithCancel(t.Context())
		var publishers sync.WaitGroup
		for i, n := range nodes {
			s, err := azureSession(t, n).NewSender(ctx, "/queues/"+q, nil)
			must.OK(t, err)
			publishers.Go(func() { publishUntil(ctx, s, fmt.Sprint(round, "/", i, "/"), &accepted) })
		}
		const credit = 200
		l := dial(t, nodes[(leader+1+round%2)%3]).receiver(q)
		l.credit(credit, false)
		var held []*delivery
		for i := range credit {
			if i == 20 {
				nodes[leader].Kill()
			}
			held = append(held, l.next())
		}
		l.sender(q).put("beyond the credit")
		l.flow(frame.Flow{Handle: frame.Some(l.handle), Echo: true})
		same(t, l.awaitFlow(func(w frame.Flow) bool { return w.Handle == frame.Some(l.handle) }).DeliveryCount.N, credit)
		stop()
		publishers.Wait()
		l.credit(1<<20, true)
		l.awaitFlow(func(w frame.Flow) bool { return w.Drain })
		for l.hasTransfer() {
			held = append(held, l.next())
		}
		for _, d := range held {
			got[d.body]++
			l.settle(d, frame.Accepted)
		}
		l.detach(true)
		nodes[leader].Restart()
	}
	count, twice := 0, 0
	for body := range accepted.Range {
		count, twice = count+1, twice+got[body.(string)]-1
		if got[body.(string)] == 0 {
			t.Errorf("%s was accepted and is lost", body)
		}
	}
	same(t, count > 100*rounds, true)
	t.Logf("%d failovers, %d messages accepted, %d delivered again", rounds, count, twice)
}

func publishUntil(ctx context.Context, s *azure.Sender, prefix string, accepted *sync.Map) {
	for i, tick := 0, time.Tick(2*time.Millisecond); ; i++ {
		<-tick
		body := fmt.Sprint(prefix, i)
		receipt, err := s.SendWithReceipt(ctx, &azure.Message{Header: &azure.MessageHeader{Durable: true}, Data: [][]byte{[]byte(body)}}, nil)
		if err != nil {
			return
		}
		state, _ := receipt.Wait(ctx)
		if _, is := state.(*azure.StateAccepted); is {
			accepted.Store(body, true)
		}
	}
}

// awaitReplicas waits until all replicas of a queue are in sync, and returns the index of its leader.
func awaitReplicas(t *testing.T, nodes []*node.Node, queue string) (leader int) {
	must.Await(t, func() (bool, any) {
		var q struct {
			Node   string
			Online []string
		}
		_ = json.Unmarshal(nodes[0].Ask("GET", "/api/queues/%2F/"+queue, ""), &q)
		leader = slices.IndexFunc(nodes, func(n *node.Node) bool { return dial(t, n).open.Container == q.Node })
		return leader >= 0 && len(q.Online) == len(nodes), q
	})
	return leader
}

package broker

import (
	"net"
	"strings"
	"sync"
	"testing"

	"amqpd/internal/cluster"
)

// A deletion is neither counted nor done while the replicas still have the messages. It fails if one of them takes over.
func TestTransfer_DeletionWaitsForTheReplicas(t *testing.T) {
	t.Parallel()
	for _, outcome := range []TransferState{TransferDone, TransferFailed} {
		t.Run(string(outcome), func(t *testing.T) {
			t.Parallel()
			w := new(testCluster)
			nodes := w.settle(t, 3)
			leader := nodes[0]
			ice, thaw, stuck := make(chan struct{}), make(chan struct{}), make(chan struct{}, 100)
			melt := sync.OnceFunc(func() { close(thaw) })
			defer melt()
			intercept(leader, serviceMirror, func(_ cluster.Peer, conn net.Conn) net.Conn { return freezable{conn, ice, thaw, stuck} })
			m := &transferRig{Broker: leader, t: t, k: dial(t, leader).guest(), a: agentOf(t, leader, "guest")}
			m.k.durable(1, "from", replicated(nil))
			inSync(t, leader, "from", len(nodes))
			m.k.confirms(1)
			m.fill(3, nil)

			w.reach(leader, false) // so that the leader cannot drop the frozen replicas from the in-sync set
			close(ice)
			id := m.begin(TransferRequest{Action: TransferDelete})
			eventually(t, "the leader has removed the messages", func() bool { return m.holds("from") == "" })
			if v, _ := m.Transfer(id); v.State != TransferRunning || v.Moved != 0 {
				t.Fatalf("before the replicas know of it, the deletion is %+v", v)
			}
			if outcome == TransferDone {
				melt()
				if v := m.await(id, TransferDone); v.Moved != 3 {
					t.Errorf("%+v", v)
				}
				return
			}
			first := leader.cluster.(*testNode)
			if _, err := nodes[1].cluster.Propose(t.Context(), first.config.Fence(leader.node.ID(), first.process)); err != nil {
				t.Fatal(err)
			}
			if v := m.await(id, TransferFailed); v.Moved != 0 || !strings.Contains(v.Error, "too few nodes") {
				t.Errorf("%+v", v)
			}
		})
	}
}

package retained

import (
	"testing"
	"testing/synctest"
	"time"

	"amqpd/cluster/meta"
	"amqpd/protocol"
)

func TestRecord_KnowsAnOnlyReplicaBeforeTheConfirm(t *testing.T) {
	withTables(t, func(t *testing.T, nodes []*fakeTable) {
		h := nodes[0]
		nodes[1].CutOff()
		nodes[2].CutOff()
		h.commit(t, h.Retain(&protocol.Retained{Topic: "a", Body: []byte("1")}))
		if !h.Node.View().HoldsTableAlone(h.Node.ID()) {
			t.Error("the node could be removed with the message")
		}
	})
}

func TestRecord_MarksANodeThatWentSilent(t *testing.T) {
	withTables(t, func(t *testing.T, nodes []*fakeTable) {
		h := nodes[0]
		h.commit(t, h.Retain(&protocol.Retained{Topic: "a", Body: []byte("1")}))
		nodes[2].CutOff()
		n, _ := h.Node.View().Node(nodes[2].Node.ID())
		h.commit(t, h.Apply(meta.FenceNode{ID: n.ID, Process: n.Process}))
		time.Sleep(5 * tableTick)
		synctest.Wait()
		if !h.Node.View().TableOf(n.ID).Silent {
			t.Error("the node could be removed with what it has accepted since")
		}
	})
}

package retained

import (
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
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

func TestRecord_PlannedStopLeavesNoOnlyReplica(t *testing.T) {
	withTables(t, func(t *testing.T, nodes []*fakeTable) {
		h := nodes[0]
		h.commit(t, h.Retain(&protocol.Retained{Topic: "a", Body: []byte("1")}))
		time.Sleep(5 * tableTick)
		h.stop()
		err := h.Retain(&protocol.Retained{Topic: "b", Body: []byte("2")})
		if err != nil || h.Commit() == nil {
			t.Errorf("a write during the stop fails with %v, or is confirmed", err)
		}
		err = h.x.updateRecord(t.Context())
		if err != nil || h.Node.View().HoldsTableAlone(h.Node.ID()) {
			t.Errorf("the node cannot be removed: %v, %+v", err, h.Node.View().TableOf(h.Node.ID()))
		}
	})
}

// The lost node may have been the only one to see the client release a packet ID.
func TestRecord_LossPutsEarlierStatesInDoubt(t *testing.T) {
	withTables(t, func(t *testing.T, nodes []*fakeTable) {
		h, lost := nodes[0], nodes[2]
		current := h.Table.StateIsCurrent
		h.commit(t, h.SetState([]byte("1"), time.Time{}))
		time.Sleep(5 * tableTick)
		lost.CutOff()
		n, _ := h.Node.View().Node(lost.Node.ID())
		h.commit(t, h.Apply(meta.FenceNode{ID: n.ID, Process: n.Process}))
		h.commit(t, h.x.RecordLoss(t.Context(), n.ID))
		h.commit(t, h.Apply(meta.ForgetNode{ID: n.ID, Queues: true}))
		time.Sleep(time.Minute)
		if string(h.State()) != "1" || current() {
			t.Errorf("the state %q counts as current", h.State())
		}
		h.commit(t, h.SetState([]byte("3"), time.Time{}))
		if !current() {
			t.Error("a later state is in doubt")
		}
	})
}

package retained

import (
	"cmp"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker/parttest"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/protocol"
	"amqpd/store"
)

// fakeTable is a node with a table. It is its host, and its only client.
type fakeTable struct {
	*parttest.Member
	protocol.Table
	x         *Table
	owed      []uint64    // the queues that miss the next will
	published chan string // bodies, with the queues that they were owed to
}

func (*fakeTable) MaxBytes() int64                     { return 0 }
func (*fakeTable) AdmitTopic(int64) error              { return nil }
func (*fakeTable) AdmitSession(int64) error            { return nil }
func (*fakeTable) Unreadable(error, ...slog.Attr) bool { return false }
func (*fakeTable) ID() string                          { return "client" }
func (*fakeTable) Authorize(*protocol.Retained) error  { return nil }
func (*fakeTable) Connected() bool                     { return true }
func (*fakeTable) AwaitRoom(int) (store.Claim, bool)   { return store.Claim{}, true }

func (h *fakeTable) Publish(wills []*Will) {
	for _, w := range wills {
		h.published <- fmt.Sprint(string(w.Body), w.Owed)
		w.Owed, h.owed = h.owed, nil
	}
}

func (h *fakeTable) stop() {
	h.Stop()
	h.x.Stop()
}

// commit commits a write, given its result.
func (h *fakeTable) commit(t *testing.T, err error) {
	t.Helper()
	if err := cmp.Or(err, h.Commit()); err != nil {
		t.Fatal(err)
	}
}

// withTables runs a test on a fake clock, with three nodes.
func withTables(t *testing.T, test func(t *testing.T, nodes []*fakeTable)) {
	synctest.Test(t, func(t *testing.T) {
		var nodes []*fakeTable
		for _, m := range parttest.NewCluster(t, 3).Members {
			h, s := &fakeTable{Member: m, published: make(chan string, 10)}, parttest.Store(t, disk.NewMemoryFS(), nil)
			x, err := Open(m.Node, h, s, false)
			if err != nil {
				t.Fatal(err)
			}
			s.RecoveryDone()
			x.Serve()
			x.Start()
			h.x, h.Table = x, x.Connect(Vhost{Name: "/"}, h)
			defer h.stop()
			if x.active.Load() {
				t.Fatal("the table is active before its first use")
			}
			nodes = append(nodes, h)
		}
		test(t, nodes)
	})
}

func TestState_IsCurrentOnlyIfAllNodesSaySo(t *testing.T) {
	withTables(t, func(t *testing.T, nodes []*fakeTable) {
		h := nodes[0]
		check := func(when string, want bool) {
			t.Helper()
			if h.Table.StateIsCurrent() != want {
				t.Errorf("%s: want %v", when, want)
			}
		}
		nodes[2].CutOff()
		h.commit(t, h.SetState([]byte("1"), time.Time{}))
		check("in a partition", false)
		nodes[2].Reconnect()
		time.Sleep(time.Minute)
		check("after the partition", true)
		nodes[1].commit(t, nodes[1].SetState([]byte("2"), time.Time{}))
		check("after another node's write", false)
		h.State()
		check("after reading that", true)
		nodes[1].x.Depart()
		nodes[1].Member.Stop()
		check("after an orderly stop", true)
		nodes[2].Member.Stop()
		check("once a node is gone", false)
	})
}

func TestTombstone_StaysUntilAllMembersHaveIt(t *testing.T) {
	withTables(t, func(t *testing.T, nodes []*fakeTable) {
		const long = 3 * repairTicks * tableTick
		h := nodes[0]
		nodes[2].CutOff()
		h.commit(t, h.Retain(&protocol.Retained{Topic: "a", Body: []byte("1")}))
		h.commit(t, h.Retain(&protocol.Retained{Topic: "a"}))
		time.Sleep(long)
		if got := h.x.Totals(); got.Tombstones != 1 || got.Lagging != 1 {
			t.Errorf("while a member lacks the deletion: %+v", got)
		}
		nodes[2].Reconnect()
		time.Sleep(long)
		for i, h := range nodes {
			if got := h.x.Totals(); got != (Totals{}) {
				t.Errorf("node %d keeps %+v", i, got)
			}
		}
	})
}

func TestTombstones_DoNotPileUpForAnAbsentMember(t *testing.T) {
	withTables(t, func(t *testing.T, nodes []*fakeTable) {
		h, away := nodes[0], nodes[2]
		retain := func(on *fakeTable, topic, body string) {
			if err := on.Retain(&protocol.Retained{Topic: topic, Body: []byte(body)}); err != nil {
				t.Fatal(err)
			}
		}
		away.CutOff()
		retain(away, "deleted", "1")
		time.Sleep(time.Minute)
		retain(away, "written", "1")
		retain(h, "deleted", "")
		time.Sleep(2 * repairTicks * tableTick)
		// The sleep ends on a tick that begins a round. A round among the deletions would make them age in two parts,
		// and a node keeps the second part if it is within lww's spareTombstones.
		synctest.Wait()
		for i := range 5000 {
			retain(h, fmt.Sprint(i), "1")
			retain(h, fmt.Sprint(i), "")
		}
		if used := h.x.Memory(KindMessage); used != 0 {
			t.Errorf("tombstones take %d bytes of the quota", used)
		}
		time.Sleep(2 * repairTicks * tableTick)
		for i, h := range nodes[:2] {
			if got := h.x.Totals().Tombstones; got != 1 {
				t.Errorf("node %d has %d tombstones", i, got)
			}
		}
		away.Reconnect()
		time.Sleep(time.Minute)
		for i, h := range nodes {
			if r, _ := h.NextRetained("", "", func(string) bool { return true }); r.Topic != "written" {
				t.Errorf("the first topic of node %d is %q", i, r.Topic)
			}
		}
	})
}

// The first of the other nodes publishes the will of one that is down: on time, and again only for a queue that missed it.
func TestWill_OutlivesItsNode(t *testing.T) {
	withTables(t, func(t *testing.T, nodes []*fakeTable) {
		nodes[1].owed = []uint64{7}
		nodes[0].commit(t, nodes[0].DelayWill(&protocol.Retained{Topic: "a", Body: []byte("will")}, time.Minute))
		began := time.Now()
		nodes[0].stop()
		if err := nodes[1].Apply(meta.FenceNode{ID: "0", Process: 1}); err != nil {
			t.Fatal(err)
		}
		if got := <-nodes[1].published; got != "will[]" || time.Since(began).Truncate(time.Second) != time.Minute {
			t.Errorf("got %q after %v", got, time.Since(began))
		}
		if got := <-nodes[1].published; got != "will[7]" {
			t.Errorf("the second attempt is %q", got)
		}
		time.Sleep(time.Minute)
		for _, h := range nodes[1:] {
			h.stop()
			if got := h.x.Totals(); len(h.published)+len(h.x.wills.watches)+got.Wills != 0 || got.Messages != 1 {
				t.Errorf("%d more wills, %d watches, %+v", len(h.published), len(h.x.wills.watches), got)
			}
		}
	})
}

// A queue that missed a will still gets it if the client returns, whether that is before the will is due or after.
func TestWill_StaysOwedWhenItsClientReturns(t *testing.T) {
	for _, absence := range []time.Duration{time.Second, time.Minute + time.Second/2} {
		t.Run(absence.String(), func(t *testing.T) {
			withTables(t, func(t *testing.T, nodes []*fakeTable) {
				h := nodes[0]
				h.owed = []uint64{7}
				h.commit(t, h.DelayWill(&protocol.Retained{Body: []byte("first")}, time.Minute))
				time.Sleep(absence)
				h.commit(t, h.EndWill(true))
				h.commit(t, h.DelayWill(&protocol.Retained{Body: []byte("second")}, time.Minute))
				time.Sleep(2 * time.Minute)
				got, left := "", 0
				for _, h := range nodes {
					h.stop()
					left += len(h.x.wills.watches) + h.x.Totals().Wills
					for len(h.published) > 0 {
						got += <-h.published
					}
				}
				if got != "first[]first[7]second[]" || left != 0 {
					t.Errorf("published %s; %d wills and watches are left", got, left)
				}
			})
		})
	}
}

func TestTableCatchUp_IsBounded(t *testing.T) {
	for sending, want := range map[string]time.Duration{"pending": maxCatchUp, "other": catchUpTimeout} {
		synctest.Test(t, func(t *testing.T) {
			var u tableCatchUp
			began := time.Now()
			for u.begin("pending"); u.done.Load() != nil; synctest.Wait() {
				u.progress(sending)
				time.Sleep(time.Second)
			}
			if took := time.Since(began); took != want {
				t.Errorf("while the %s node sends, reads wait for %v", sending, took)
			}
		})
	}
}

func TestWill_KeptOnesAreRetriedInOrderAndBounded(t *testing.T) {
	withTables(t, func(t *testing.T, nodes []*fakeTable) {
		h := nodes[0]
		keep := func(body []byte) bool {
			return h.x.KeepWill(&Will{Retained: &protocol.Retained{Body: body}, Owed: []uint64{1, 2}})
		}
		h.owed = []uint64{2}
		if !keep([]byte("a")) || keep(make([]byte, maxKept)) || !keep([]byte("b")) {
			t.Fatal("exactly the small wills should be kept")
		}
		for _, want := range []string{"a[1 2]", "a[2]", "b[1 2]"} {
			got := <-h.published
			if got != want {
				t.Errorf("published %s, want %s", got, want)
			}
		}
		synctest.Wait()
		if h.x.wills.keptBytes != 0 {
			t.Errorf("%d bytes are still counted", h.x.wills.keptBytes)
		}
	})
}

func (*fakeTable) KeepsDeleted(Vhost) bool { return false }

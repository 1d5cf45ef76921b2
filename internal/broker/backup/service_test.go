package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/broker/parttest"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/sessions/retained"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/stream"
	"amqpd/queue"
	"amqpd/store"
)

// fakeHost is a node that leads the queue with its name, which has one message more than fits a block.
type fakeHost struct {
	*parttest.Member
	t       *testing.T
	service *Service
	stopped *atomic.Int32 // the nodes whose moves are stopped

	slowness  time.Duration // how long the second node takes to stop its moves
	moves     atomic.Uint64
	stoppedAt time.Time
	pauses    []time.Duration // how long the moves were stopped each time
}

const clusterSize, queued = 2, blockMessages + 1

func (*fakeHost) ClusterName() string     { return "test" }
func (*fakeHost) Lineage() string         { return "disks" }
func (*fakeHost) RabbitMQVersion() string { return "4.0.0" }
func (h *fakeHost) Moves() uint64         { return h.moves.Load() }
func (h *fakeHost) Queues() []Queue       { return []Queue{h} }

func (*fakeHost) WithCore(func(*queue.Queue)) {}
func (*fakeHost) StreamLog() *stream.Log      { return nil }

func (h *fakeHost) StopMoves(context.Context) error {
	if h.Node.ID() != "0" {
		time.Sleep(h.slowness)
	}
	h.stopped.Add(1)
	h.stoppedAt = time.Now()
	return nil
}

// ResumeMoves lets a waiting dead letter pass at once.
func (h *fakeHost) ResumeMoves() {
	h.stopped.Add(-1)
	h.pauses = append(h.pauses, time.Since(h.stoppedAt))
	h.moves.Add(1)
}

func (h *fakeHost) Identity() Identity {
	q, _ := h.Node.View().Queue("/", h.Node.Name())
	return Identity{ID: q.ID, Vhost: "/", Name: q.Name, Leads: true}
}

// EndSnapshot gives each message the number of nodes whose moves are stopped as its body.
func (h *fakeHost) EndSnapshot(*queue.Snapshot) []Snapshot {
	entries := make([]store.Entry, queued)
	for i := range entries {
		entries[i].Pos = h.service.store.PutTransient(nil, nil, []byte{byte(h.stopped.Load())})
	}
	return []Snapshot{{
		Part: Part{ID: h.Identity().ID, Messages: queued, Leads: true}, Routed: entries,
		Read:     func(r *store.Reader, e *store.Entry) ([]byte, error) { return r.Read(e.Pos) },
		Archived: func(_ *store.Entry, payload []byte) archive.Message { return archive.Message{Payload: payload} },
	}}
}

type emptyTable struct{}

func (emptyTable) HeldElsewhere() bool                                { return false }
func (emptyTable) List(*meta.View, *archive.Manifest) []retained.Part { return nil }
func (emptyTable) Write(*archive.Writer, []retained.Part) error       { return nil }

// withService runs a test on a fake clock. Afterwards no node may have stopped moves or hold a message.
func withService(t *testing.T, slowness time.Duration, test func(t *testing.T, c *parttest.Cluster, s *Service)) {
	synctest.Test(t, func(t *testing.T) {
		c, stopped := parttest.NewCluster(t, clusterSize), new(atomic.Int32)
		var services []*Service
		for _, m := range c.Members {
			c.Apply(t, meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: m.Node.Name(), Durable: true, Kind: "classic", Home: m.Node.ID()}})
			h := &fakeHost{Member: m, t: t, stopped: stopped, slowness: slowness}
			h.service = New(m.Node, h, parttest.Store(t, disk.NewMemoryFS(), nil), emptyTable{})
			h.service.store.RecoveryDone()
			h.service.Serve()
			services = append(services, h.service)
		}
		test(t, c, services[0])
		synctest.Wait()
		for _, s := range services {
			if n := s.store.Stats().References; n != 0 || stopped.Load() != 0 {
				t.Errorf("%d messages are held, and %d nodes move none", n, stopped.Load())
			}
		}
	})
}

// take takes a backup, and returns the number of messages in it and what it lacks.
func take(t *testing.T, s *Service, partial bool) (messages int, missing []string) {
	var file bytes.Buffer
	if err := s.Write(t.Context(), &file, Options{Partial: partial}); err != nil {
		t.Fatal(err)
	}
	r, err := archive.NewReader(&file)
	for err == nil {
		var block archive.Block
		block, err = r.Next()
		list, _ := archive.Parse(nil, block.Data)
		messages += len(list)
		if len(list) > 0 && int(list[0].Payload[len(list[0].Payload)-1]) != clusterSize && len(r.Manifest.Missing) == 0 {
			t.Error("the backup has a snapshot from a moment at which a node was moving messages")
		}
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return messages, r.Manifest.Missing
}

func TestWrite_HasAllNodes(t *testing.T) {
	withService(t, gateLimit/2, func(t *testing.T, _ *parttest.Cluster, s *Service) {
		if n, missing := take(t, s, false); n != clusterSize*queued || len(missing) > 0 {
			t.Errorf("the backup has %d messages, and lacks %v", n, missing)
		}
	})
}

func TestWrite_NodeIsDown(t *testing.T) {
	withService(t, gateLimit/2, func(t *testing.T, c *parttest.Cluster, s *Service) {
		c.Apply(t, meta.FenceNode{ID: "1", Process: 1})
		var file bytes.Buffer
		if err := s.Write(t.Context(), &file, Options{}); !errors.Is(err, peer.ErrUnavailable) || file.Len() > 0 {
			t.Errorf("got %v after %d bytes", err, file.Len())
		}
		if n, missing := take(t, s, true); n != queued || len(missing) != 1 || !strings.Contains(missing[0], "node1") {
			t.Errorf("the partial backup has %d messages, and lacks %v", n, missing)
		}
	})
}

func TestWrite_ReaderHasGone(t *testing.T) {
	withService(t, gateLimit/2, func(t *testing.T, _ *parttest.Cluster, s *Service) {
		r, w := io.Pipe()
		_ = r.Close()
		if err := s.Write(t.Context(), w, Options{}); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("got %v", err)
		}
	})
}

// A slow node must not hold up the dead letters of the others. A backup then tries again, and only in the end waits for that node.
func TestWrite_BesideASlowNode(t *testing.T) {
	withService(t, time.Second, func(t *testing.T, _ *parttest.Cluster, s *Service) {
		if n, _ := take(t, s, false); n != clusterSize*queued {
			t.Errorf("the backup has %d messages", n)
		}
		pauses := s.host.(*fakeHost).pauses
		if len(pauses) < 3 || slices.Max(pauses[:len(pauses)-1]) > gateLimit {
			t.Errorf("the fast node has stopped its moves for %v", pauses)
		}
	})
}

func TestWriteIncrement_BesideASlowNode(t *testing.T) {
	withService(t, time.Second, func(t *testing.T, _ *parttest.Cluster, s *Service) {
		var answer bytes.Buffer
		if err := s.WriteIncrement(t.Context(), &answer, &archive.Request{Budget: 1}); err != nil {
			t.Fatal(err)
		}
		r, err := archive.NewReader(&answer)
		if pauses := s.host.(*fakeHost).pauses; err != nil || r.Manifest.Increment.GateHeld || !slices.Equal(pauses, []time.Duration{gateLimit}) {
			t.Errorf("the fast node has stopped its moves for %v, and the manifest is %+v, %v", pauses, r.Manifest.Increment, err)
		}
	})
}

func TestWriteIncrement_HoldsTheGateOnRequest(t *testing.T) {
	withService(t, time.Second, func(t *testing.T, _ *parttest.Cluster, s *Service) {
		var answer bytes.Buffer
		if err := s.WriteIncrement(t.Context(), &answer, &archive.Request{Budget: 1, HoldGate: true}); err != nil {
			t.Fatal(err)
		}
		if r, err := archive.NewReader(&answer); err != nil || !r.Manifest.Increment.GateHeld {
			t.Errorf("the gate did not hold beside a slow node: %v", err)
		}
	})
}

func TestWriteIncrement_NamesWhatOnlyADownNodeHas(t *testing.T) {
	withService(t, gateLimit/2, func(t *testing.T, c *parttest.Cluster, s *Service) {
		c.Apply(t, meta.RecordDelayed("1", true), meta.FenceNode{ID: "1", Process: 1})
		var answer bytes.Buffer
		if err := s.WriteIncrement(t.Context(), &answer, &archive.Request{Budget: 1}); err != nil {
			t.Fatal(err)
		}
		r, err := archive.NewReader(&answer)
		if err != nil {
			t.Fatal(err)
		}
		if got := r.Manifest.Increment.Unreached; len(got) != 1 || !strings.HasPrefix(got[0], "the delayed messages on") {
			t.Errorf("the increment names %q", got)
		}
	})
}

func TestShareBudget(t *testing.T) {
	list := []*taking{{need: 5000}, {need: 0}, {need: 100}, {need: 0}, {need: 9000}}
	shareBudget(list, 1100)
	var shares []int64
	for _, one := range list {
		shares = append(shares, one.selected.Bytes)
	}
	if want := []int64{500, 275, 366, 275, 500}; !slices.Equal(shares, want) {
		t.Errorf("got %v, want %v", shares, want)
	}
}

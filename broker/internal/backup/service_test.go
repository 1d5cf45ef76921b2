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

	"amqpd/broker/internal/parttest"
	"amqpd/broker/internal/peer"
	"amqpd/broker/internal/retained"
	"amqpd/cluster/meta"
	"amqpd/disk"
	"amqpd/internal/archive"
	"amqpd/store"
)

// fakeHost is a node that leads the queue with its name, which has one message more than fits a block.
type fakeHost struct {
	*parttest.Member
	t       *testing.T
	service *Service
	stopped *atomic.Int32 // the nodes whose moves are stopped
}

const clusterSize, queued = 2, blockMessages + 1

func (*fakeHost) ClusterName() string     { return "test" }
func (*fakeHost) RabbitMQVersion() string { return "4.0.0" }
func (h *fakeHost) ResumeMoves()          { h.stopped.Add(-1) }

func (h *fakeHost) StopMoves(context.Context) error {
	if h.Node.ID() != "0" {
		time.Sleep(time.Second)
	}
	h.stopped.Add(1)
	return nil
}

func (h *fakeHost) Snapshots() []Snapshot {
	if n := h.stopped.Load(); n != clusterSize && peer.IsUp(h.Node.View(), "1") {
		h.t.Errorf("a snapshot is taken while only %d nodes have stopped their moves", n)
	}
	q, _ := h.Node.View().Queue("/", h.Node.Name())
	entries := make([]store.Entry, queued)
	for i := range entries {
		entries[i].Pos = h.service.store.PutTransient(nil, nil, []byte("m"))
	}
	return []Snapshot{{
		Part: Part{ID: q.ID, Messages: queued, Leads: true}, Entries: slices.Values(entries),
		Read:     func(r *store.Reader, e *store.Entry) ([]byte, error) { return r.Read(e.Pos) },
		Archived: func(_ *store.Entry, payload []byte) archive.Message { return archive.Message{Payload: payload} },
	}}
}

type emptyTable struct{}

func (emptyTable) HeldElsewhere() bool                                { return false }
func (emptyTable) List(*meta.View, *archive.Manifest) []retained.Part { return nil }
func (emptyTable) Write(*archive.Writer, []retained.Part) error       { return nil }

// withService runs a test on a fake clock. Afterwards no node may have stopped moves or hold a message.
func withService(t *testing.T, test func(t *testing.T, c *parttest.Cluster, s *Service)) {
	synctest.Test(t, func(t *testing.T) {
		c, stopped := parttest.NewCluster(t, clusterSize), new(atomic.Int32)
		var services []*Service
		for _, m := range c.Members {
			c.Apply(t, meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: m.Node.Name(), Durable: true, Kind: "classic", Home: m.Node.ID()}})
			h := &fakeHost{Member: m, t: t, stopped: stopped}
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
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return messages, r.Manifest.Missing
}

func TestWrite_HasAllNodes(t *testing.T) {
	withService(t, func(t *testing.T, _ *parttest.Cluster, s *Service) {
		if n, missing := take(t, s, false); n != clusterSize*queued || len(missing) > 0 {
			t.Errorf("the backup has %d messages, and lacks %v", n, missing)
		}
	})
}

func TestWrite_NodeIsDown(t *testing.T) {
	withService(t, func(t *testing.T, c *parttest.Cluster, s *Service) {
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
	withService(t, func(t *testing.T, _ *parttest.Cluster, s *Service) {
		r, w := io.Pipe()
		_ = r.Close()
		if err := s.Write(t.Context(), w, Options{}); !errors.Is(err, io.ErrClosedPipe) {
			t.Errorf("got %v", err)
		}
	})
}

package recenthistory

import (
	"testing"

	"amqpd/amqp"
	"amqpd/exchange"
	"amqpd/internal/broker/parttest"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
)

type singleNode struct{ Host }

func (singleNode) Clustered() bool { return false }

func TestReplaysTheLatestFromBeforeTheBinding(t *testing.T) {
	s := &Set{Router: exchange.NewRouter(), Store: parttest.Store(t, disk.NewMemoryFS(), nil), Host: singleNode{}}
	s.Store.RecoveryDone()
	x := exchange.Exchange{Name: "x", Type: "x-recent-history", Arguments: amqp.Table{{Key: "x-recent-history-length", Value: amqp.Long(3)}}}
	s.Router.Put(x)
	for _, body := range []string{"a", "b", "c", "d"} {
		s.Remember([]string{"x"}, nil, nil, []byte(body), s.Router.Generation())
	}
	if s.Remember([]string{"x"}, nil, nil, []byte("e"), s.Router.Generation()+1) {
		t.Error("a message that was routed with other bindings is kept")
	}
	reader, got := s.Store.NewReader(), ""
	defer reader.Done()
	s.Replay(reader, []NewBinding{{&meta.Binding{Source: "x"}, 3}}, func(_ *meta.Binding, payload []byte) { got += string(payload) })
	if got != "bc" {
		t.Errorf("replayed %q", got)
	}
	before := s.Bytes()
	s.Forget("x")
	if before != 3 || s.Bytes() != 0 {
		t.Errorf("%d bytes count, and %d without the exchange", before, s.Bytes())
	}
}

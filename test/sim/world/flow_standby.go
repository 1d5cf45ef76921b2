package world

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/standby"
	"amqpd/test/internal/ledger"
)

// The flows of this file share a standby, which takes rounds through all faults. Each complete point is read back from the
// standby's files, and compared with what the clients of these flows know.

// secondSite is the standby of a run. Its directory is on the real disk.
type secondSite struct {
	w       *World
	dir     string
	watched []*watchedFlow

	turn     sync.Mutex        // held for a round and its check
	follower *standby.Follower // guarded by turn
}

// watchedFlow is a flow whose queue is checked in every complete point.
type watchedFlow struct {
	*traffic
	copied  time.Duration   // when the last complete round began for which the queue's node was up
	deleted []time.Duration // by the number of a message: when the broker confirmed the deletion of its queue
}

// watch adds a flow to the run's standby, which starts with the first.
func (t *traffic) watch() *watchedFlow {
	w := t.w
	if w.secondSite == nil {
		// A random name would use up more of the seed's numbers when two runs of one seed choose the same.
		w.secondSite = &secondSite{w: w, dir: filepath.Join(os.TempDir(), fmt.Sprintf("amqpd-sim-standby-%010d", syscall.Getpid()))}
		w.must(os.RemoveAll(w.secondSite.dir))
		w.secondSite.restart()
		go w.secondSite.follow(t)
	}
	f := &watchedFlow{traffic: t}
	w.secondSite.watched = append(w.secondSite.watched, f)
	return f
}

// copied adds the standby to the clients of a flow.
func copied(start func(*traffic)) func(*traffic) {
	return func(t *traffic) {
		t.watch()
		start(t)
	}
}

// copiedRenewing has a client that fills a queue, deletes it, and declares it again under the same name.
func copiedRenewing(t *traffic) {
	w, f := t.w, t.watch()
	isDue := false // a deletion is repeated until it has an answer
	w.client("owner of "+t.name, portAMQP, confirming(func(ch *amqp.Channel) error {
		if isDue {
			for _, m := range t.messages {
				m.mayBeLost = true
			}
			if _, err := ch.QueueDelete(t.name, false, false, false); err != nil {
				return err
			}
			for len(f.deleted) < len(t.messages) {
				f.deleted = append(f.deleted, w.now())
			}
			isDue = false
		}
		if err := t.declareOwn(ch); err != nil {
			return err
		}
		returned := ch.NotifyReturn(make(chan amqp.Return, 1))
		return t.oneByOne(func(m *message) (bool, error) {
			isDue = rand.N(15) == 0
			if isDue {
				return false, errors.New("it renews its queue")
			}
			err := t.publishAndWait(ch, t.publishing(m))
			if len(returned) > 0 {
				return false, errors.New("unroutable")
			}
			return true, err
		})
	}))
	go func() {
		t.awaitOpening()
		t.drain(t.name)
	}()
}

// restart begins a new process of the standby, which knows only what its files say. REQUIRES turn.
func (s *secondSite) restart() {
	if s.follower != nil {
		s.w.must(s.follower.Close())
	}
	o := standby.Options{Dir: s.dir, Keep: 20 * time.Second, Log: slog.New(slog.DiscardHandler)}
	for _, i := range rand.Perm(len(s.w.nodes)) {
		o.Primary = append(o.Primary, nodeclient.Target{URL: s.w.nodes[i].url()})
	}
	var err error
	s.follower, err = standby.Start(o)
	s.w.must(err)
}

// follow takes rounds at random times, and also just as the publisher of a flow hurries, because a fault may follow.
func (s *secondSite) follow(t *traffic) {
	for {
		select {
		case <-time.After(rand.N(4 * time.Second)):
		case <-t.hurried:
			time.Sleep(rand.N(4 * time.Millisecond))
		}
		_, _ = s.takePoint(anyOf[int64](2<<10, standby.DefaultBudget, standby.DefaultBudget)) // rounds fail during faults
	}
}

// takePoint takes a round, and checks the watched flows if its point is complete. It returns the messages of that point.
func (s *secondSite) takePoint(budget int64) (map[ledger.Message]bool, error) {
	s.turn.Lock()
	defer s.turn.Unlock()
	w := s.w
	if rand.N(20) == 0 {
		s.restart()
	}
	s.follower.Budget = budget
	began := w.now()
	point, err := s.follower.Round(context.Background(), true)
	w.logf("  the standby's round since %.4f: point %d, complete %t, lacks %d: %v", began.Seconds(), point.Number, point.Complete, point.Lacking, err)
	if err != nil {
		return nil, err
	}
	s.follower.Upkeep(context.Background())
	if status := s.follower.Status(); status.UpkeepError != "" || status.Lost != "" {
		w.violate("the standby's files stay whole", "%s%s", status.UpkeepError, status.Lost)
	}
	if !point.Complete {
		return nil, fmt.Errorf("point %d is not complete, and lacks %d entries", point.Number, point.Lacking)
	}
	w.report.Events["complete points of a standby"]++
	stale, queues, err := s.read(point)
	if err != nil {
		w.violate("the standby's files stay whole", "point %d: %v", point.Number, err)
	}
	for _, f := range s.watched {
		i := slices.IndexFunc(stale, func(one standby.Stale) bool { return one.Source.Name == f.name })
		if i < 0 {
			f.copied = began
		}
		if i < 0 || stale[i].Lacking == 0 {
			f.checkPoint(point, queues[f.name])
		}
	}
	if len(stale) > 0 {
		return nil, fmt.Errorf("point %d has an earlier copy of %s", point.Number, stale[0].Source)
	}
	all := map[ledger.Message]bool{}
	for _, data := range queues {
		for m := range w.labelled(slices.Concat(data...)) {
			all[m.Message] = true
		}
	}
	return all, nil
}

// read exports a point as a promotion does. It returns the blocks of the archive by the name of their source.
func (s *secondSite) read(point standby.Point) (stale []standby.Stale, blocks map[string][][]byte, err error) {
	d, err := standby.Open(s.dir)
	if err != nil {
		return nil, nil, err
	}
	defer d.Close()
	export, err := d.Export(point, standby.ExportOptions{})
	if err != nil {
		return nil, nil, err
	}
	from, err := export.Open()
	if err != nil {
		return nil, nil, err
	}
	defer from.Close()
	r, err := archive.NewReader(from)
	if err != nil {
		return nil, nil, err
	}
	blocks = map[string][][]byte{}
	for {
		b, err := r.Next()
		if errors.Is(err, io.EOF) {
			return export.Stale, blocks, nil
		}
		if err != nil {
			return nil, nil, err
		}
		name := r.Manifest.Sources[b.Source].Name
		blocks[name] = append(blocks[name], slices.Clone(b.Data))
	}
}

// checkPoint checks the flow's queue in a complete point. A queue whose node was down must still have its earlier copy.
func (f *watchedFlow) checkPoint(point standby.Point, blocks [][]byte) {
	w := f.w
	if w.forked() {
		return
	}
	label := []byte("<<" + f.name + "#")
	has := map[ledger.Message]bool{}
	var inOrder []*message
	for _, block := range blocks {
		for _, part := range bytes.Split(block, label)[1:] {
			m := w.identify(slices.Concat(label, part))
			isDeleted := m.Number < len(f.deleted) && f.deleted[m.Number] < f.copied
			if isDeleted && w.remembers(m.sent) && m.confirmed != 0 {
				w.violate("a point has nothing of a deleted queue", "point %d has %v", point.Number, m)
			}
			if !m.seen || f.kind == "stream" { // a requeued message may be at the front
				inOrder = append(inOrder, m)
			}
			has[m.Message] = true
		}
	}
	if m := f.firstMisplaced(inOrder); m != nil {
		w.violate("a point has its messages in order", "point %d has %v too late, or twice", point.Number, m)
	}
	for _, m := range f.messages {
		if !has[m.Message] && m.isOwedSince(f.copied) {
			w.violate("a complete point has every confirmed message", "point %d from %.3f s lacks %v", point.Number, f.copied.Seconds(), m)
		}
	}
}

// firstMisplaced returns nil if the messages can be in this order on the primary. For a queue, that is the order of the numbers
// that the stores have logged, because a message that a node resends after a failover may have been overtaken.
func (f *watchedFlow) firstMisplaced(list []*message) *message {
	var seq uint64
	newest, earlier := map[string]int{}, map[ledger.Message]bool{}
	for _, m := range list {
		if f.kind == "stream" {
			if !earlier[m.Message] && m.confirmed != 0 && m.Number < newest[m.Publisher] && f.w.remembers(m.sent) {
				return m
			}
			newest[m.Publisher], earlier[m.Message] = max(newest[m.Publisher], m.Number), true
			continue
		}
		var later []uint64
		for _, e := range m.entries {
			if e.seq > seq {
				later = append(later, e.seq)
			}
		}
		if len(later) == 0 {
			return m
		}
		seq = slices.Min(later)
	}
	return nil
}

// pointIsWhole is backupIsWhole for the standby, if the run has one. It checks all flows in the copy that the rounds have
// pieced together through the faults so far.
func pointIsWhole(w *World) error {
	if w.secondSite == nil || (w.plan.Held && w.upgrade.final == 0) { // increments wait for the end of a held upgrade
		return nil
	}
	began := w.now()
	has, err := w.secondSite.takePoint(standby.DefaultBudget)
	if err != nil {
		return err
	}
	if m := w.firstMissing(has, began); m != nil {
		w.violate("a complete point has every confirmed message", "not %v", m)
	}
	return nil
}

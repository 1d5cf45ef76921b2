package transport

import (
	"encoding/binary"
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/mirror"
	"amqpd/queue"
	"amqpd/store"
)

// fanOut is a leader's node with many queues, and its Sender for node 2. The test builds the batches
// itself, so no goroutine runs. A queue's ID is its index.
type fanOut struct {
	t       *testing.T
	store   *store.Store
	sender  *Sender
	cores   []*queue.Queue
	leaders []*mirror.Leader
	asked   int // calls of Leader

	published uint32     // number of messages; each body starts with its own number
	missing   [][]uint32 // for each queue, the messages that were not sent yet
}

func newFanOut(t *testing.T, queues int, inSync meta.NodeSet) *fanOut {
	f := &fanOut{t: t, store: newNode(t, 1).store, missing: make([][]uint32, queues)}
	f.sender = NewSender(2, 1, nil, f.store, f)
	for id := range uint64(queues) {
		core := queue.New(id, true, policy.NewSettings(policy.Classic))
		p := &meta.Placement{Queue: id, Version: 1, Epoch: 1, Leader: 1, InSync: inSync, Target: meta.Nodes(1, 2), Min: 1, MinWanted: 1}
		f.cores, f.leaders = append(f.cores, core), append(f.leaders, mirror.Lead(core, 1, p, 0))
	}
	return f
}

// Leader implements Leads.
func (f *fanOut) Leader(id uint64, do func(int64, *mirror.Leader, *mirror.Effects)) bool {
	var fx mirror.Effects
	f.asked++
	do(0, f.leaders[id], &fx)
	f.sender.Wake(id, &fx)
	return true
}

// Unreadable implements Leads.
func (f *fanOut) Unreadable(_, _ uint64, _ store.Pos, err error) ([]byte, error) {
	f.t.Error(err)
	return nil, err
}

// publish stores one message and adds it to the queues for which to returns true.
func (f *fanOut) publish(size int, to func(id int) bool) {
	body := make([]byte, size)
	f.published++
	binary.LittleEndian.PutUint32(body, f.published)
	pos := f.store.PutDurable(nil, nil, body)
	var fx queue.Effects
	for id, core := range f.cores {
		if to(id) {
			core.Publish(0, queue.Message{Pos: pos, TTL: -1, Size: uint32(size), Persistent: true}, &fx)
			fx.Reset()
			f.missing[id] = append(f.missing[id], f.published)
		}
	}
}

// join makes the mirror follow the queues from first up to end.
func (f *fanOut) join(first, end int) {
	for id := first; id < end; id++ {
		f.sender.want(&mirror.Want{Queue: uint64(id), Epoch: 1, Version: 1, Join: 1, End: 1})
	}
}

// send builds one batch and checks that each queue gets its own messages, in order. It returns the
// number of bodies and the size of the batch, which is 0 if there is nothing to send.
func (f *fanOut) send() (bodies, size int) {
	var k mirror.Packer
	reader := f.store.NewReader()
	defer reader.Done()
	f.sender.pace = pace{}
	some, err := f.sender.pack(&k, reader)
	if err != nil {
		f.t.Fatal(err)
	}
	if !some {
		return 0, 0
	}
	encoded := k.End()
	m, _, err := mirror.Parse(encoded)
	if err != nil {
		f.t.Fatal(err)
	}
	b := m.(*mirror.Batch)
	f.sender.window.Done(b.N)
	for _, p := range b.Parts {
		for _, e := range p.Entries {
			got, missing := binary.LittleEndian.Uint32(b.Bodies[e.Body]), f.missing[p.Queue]
			if len(missing) == 0 || got != missing[0] {
				f.t.Fatalf("queue %d got message %d, want %v", p.Queue, got, missing[:min(1, len(missing))])
			}
			f.missing[p.Queue] = missing[1:]
		}
	}
	return len(b.Bodies), len(encoded)
}

// sendAll sends until every queue has all its messages. It returns the number of bodies and the size
// of the largest batch.
func (f *fanOut) sendAll() (bodies, largest int) {
	for n, size := f.send(); size > 0; n, size = f.send() {
		bodies, largest = bodies+n, max(largest, size)
	}
	for id, missing := range f.missing {
		if len(missing) > 0 {
			f.t.Fatalf("queue %d lacks %d messages", id, len(missing))
		}
	}
	return bodies, largest
}

func everyQueue(int) bool { return true }

// TestFanOutIsSentOnce checks that a message in many queues is in one batch, and that batches stay
// bounded.
func TestFanOutIsSentOnce(t *testing.T) {
	for _, c := range []struct {
		name                   string
		queues, messages, size int
		inSync                 meta.NodeSet
	}{
		{"larger than a batch", 50, 3, batchBytes + 1, meta.Nodes(1, 2)},
		{"several in a batch", 50, 40, 100 << 10, meta.Nodes(1, 2)},
		{"several parts in a batch", 20, 4000, 700, meta.Nodes(1, 2)},
		{"paced catch-up", 10, 9000, 700, meta.Nodes(1)},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newFanOut(t, c.queues, c.inSync)
			for range c.messages {
				f.publish(c.size, everyQueue)
			}
			f.join(0, c.queues)
			bodies, largest := f.sendAll()
			if bodies != c.messages || largest > 2*batchBytes+c.size {
				t.Errorf("%d bodies were sent for %d messages, in batches of up to %d bytes", bodies, c.messages, largest)
			}
		})
	}
}

// TestFanOutsBesideEachOther checks that queues share their messages although others wait between
// them, and that those others are served in turn.
func TestFanOutsBesideEachOther(t *testing.T) {
	const queues, groups, rounds = 30, 3, 3
	f := newFanOut(t, queues, meta.Nodes(1, 2))
	for i := range groups * rounds {
		f.publish(batchBytes, func(id int) bool { return id%groups == i/rounds })
	}
	f.join(0, queues)
	for left := rounds - 1; left >= 0; left-- {
		for range groups {
			f.send()
		}
		for id, missing := range f.missing {
			if len(missing) != left {
				t.Fatalf("queue %d lacks %d messages, want %d", id, len(missing), left)
			}
		}
	}
}

// TestSharingIsBounded checks that a batch neither asks every unrelated queue, nor takes any number of
// entries for the bodies that it has.
func TestSharingIsBounded(t *testing.T) {
	const queues = 1000
	f := newFanOut(t, queues, meta.Nodes(1, 2))
	f.publish(batchBytes, func(id int) bool { return id == 0 })
	for range 600 {
		f.publish(4, func(id int) bool { return id > 0 })
	}
	f.join(0, queues)
	f.asked = 0
	if f.send(); f.asked > queues/2 {
		t.Errorf("%d queues were asked for one batch", f.asked)
	}
	if _, largest := f.sendAll(); largest > 2*batchBytes+4*partEntries*4 {
		t.Errorf("a batch has %d bytes", largest)
	}
}

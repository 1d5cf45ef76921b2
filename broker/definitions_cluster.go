package broker

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"sync"
	"time"

	"amqpd/cluster/meta"
)

// decisionPatience is how long somebody waits for a decision about definitions.
const decisionPatience = 10 * time.Second

// agreed is the agreement of a node in a cluster: every node carries out the same
// commands in the same order. It is the cluster's Machine.
type agreed struct {
	b *Broker
	// process tells this node's entries from those of others and of earlier starts.
	process uint64

	// raised: what the definitions say runs on this node, and follows. Before that
	// they are only gathered. Guarded by Broker.definitions.
	raised bool

	mu      sync.Mutex
	serial  uint64
	waiting map[uint64]*pending // guarded by mu: this node's, by serial
}

// entry is a command on its way through the cluster's log.
type entry struct {
	process uint64 // of the node that proposed it, and its number there; 0: nobody waits
	serial  uint64
	command meta.Command
}

func (e *entry) encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, e.process)
	b = binary.BigEndian.AppendUint64(b, e.serial)
	return append(b, meta.Encode(e.command)...)
}

func decodeEntry(b []byte) (e entry, err error) {
	if len(b) < 16 {
		return e, errors.New("too short")
	}
	e.process, e.serial = binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
	e.command, err = meta.Decode(b[16:])
	return e, err
}

// pending is a proposal of this node that somebody waits for.
type pending struct {
	proposal
	decided bool
	todo    followUp
	err     error
}

func (a *agreed) propose(p proposal) (followUp, error) {
	w := &pending{proposal: p}
	a.mu.Lock()
	a.serial++
	e := entry{process: a.process, serial: a.serial, command: p.command}
	a.waiting[e.serial] = w
	a.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), decisionPatience)
	defer cancel()
	_, err := a.b.cluster.Propose(ctx, e.encode())
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.waiting, e.serial)
	if w.decided { // perhaps in the last moment
		return w.todo, w.err
	}
	return followUp{}, err
}

// Apply implements cluster.Machine.
func (a *agreed) Apply(_ uint64, octets []byte) any {
	e, err := decodeEntry(octets)
	if err != nil {
		// Going on without it would make this node another one than the rest.
		panic(fmt.Sprintf("the cluster has agreed on something that this release does not know: %v", err))
	}
	b := a.b
	b.definitions.Lock()
	defer b.definitions.Unlock()
	before := b.state.View()
	result, err := b.state.Apply(e.command)
	var todo followUp
	if err == nil && a.raised {
		b.logMoves(e.command, before, &result)
		todo = b.follow(a.owner(&e), e.command, &result, 0)
	}
	if p := a.answer(&e, todo, err); p == nil {
		a.endForOthers(todo)
	} else if err == nil {
		b.auditChange(p.who, p.command, &result)
	}
	return nil
}

// find tells who waits for an entry. REQUIRES mu.
func (a *agreed) find(e *entry) *pending {
	if e.process != a.process {
		return nil
	}
	return a.waiting[e.serial]
}

// owner is the connection that declares an exclusive queue and waits for it.
func (a *agreed) owner(e *entry) *conn {
	a.mu.Lock()
	defer a.mu.Unlock()
	if w := a.find(e); w != nil {
		return w.proposal.owner
	}
	return nil
}

// answer tells who waits for an entry what came of it. nil: nobody does.
func (a *agreed) answer(e *entry, todo followUp, err error) *proposal {
	a.mu.Lock()
	defer a.mu.Unlock()
	w := a.find(e)
	if w == nil {
		return nil
	}
	w.decided, w.todo, w.err = true, todo, err
	return &w.proposal
}

// endForOthers ends what another node has asked for. That one replays histories.
func (a *agreed) endForOthers(todo followUp) {
	for _, v := range todo.policiesOf { // this may take long
		a.b.policyWork.add(func(t *batch) {
			v.applyPolicies(t)
			t.publishLetters()
		})
	}
	todo.bound, todo.policiesOf = nil, nil
	if len(todo.queues)+len(todo.copies)+len(todo.delayed)+len(todo.late.Queues)+len(todo.late.Exchanges) > 0 {
		a.b.emptying.add(func(t *batch) {
			a.b.finish(t, todo, nil)
			t.publishLetters()
		})
	}
}

// Snapshot implements cluster.Machine.
func (a *agreed) Snapshot() func(io.Writer) error {
	view := a.b.state.View()
	return func(w io.Writer) error { return writeDefinitions(w, view) }
}

// Restore implements cluster.Machine. A node that serves already has fallen behind: what
// it runs follows the difference.
func (a *agreed) Restore(r io.Reader) error {
	b := a.b
	b.definitions.Lock()
	defer b.definitions.Unlock()
	old, now, err := b.state.Replace(readDefinitions(r))
	if err != nil || !a.raised {
		return err
	}
	result := meta.Diff(old, now)
	a.endForOthers(b.follow(nil, nil, &result, 0))
	return nil
}

// writeDefinitions writes everything in a view as pairs of key and value, each with
// its length before it.
func writeDefinitions(w io.Writer, view *meta.View) error {
	return view.DumpAll(func(c meta.Change) error {
		var b []byte
		for _, part := range [][]byte{[]byte(c.Key), c.Value} {
			b = append(binary.BigEndian.AppendUint32(b, uint32(len(part))), part...)
		}
		_, err := w.Write(b)
		return err
	})
}

// readDefinitions gives the pairs that writeDefinitions wrote. Each is good until the
// next one is read.
func readDefinitions(r io.Reader) iter.Seq2[meta.Change, error] {
	var buf []byte
	part := func() ([]byte, error) {
		var size [4]byte
		if _, err := io.ReadFull(r, size[:]); err != nil {
			return nil, err
		}
		n := int(binary.BigEndian.Uint32(size[:]))
		buf = slices.Grow(buf[:0], n)[:n]
		_, err := io.ReadFull(r, buf)
		return buf, err
	}
	return func(yield func(meta.Change, error) bool) {
		for {
			key, err := part()
			if err == io.EOF {
				return
			}
			c := meta.Change{Key: string(key)}
			if err == nil {
				c.Value, err = part()
			}
			if !yield(c, err) || err != nil {
				return
			}
		}
	}
}

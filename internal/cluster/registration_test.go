package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"
)

// hookedMachine calls before for each entry, which is refused if that returns an error.
type hookedMachine struct {
	Machine
	before func(entry string) error
}

func (m hookedMachine) Apply(index uint64, entry []byte) any {
	err := m.before(string(entry))
	result := m.Machine.Apply(index, entry)
	if err != nil {
		return err
	}
	return result
}

func TestRegistration_RefusedProcessWaits(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, _, _, _ *testNode) {
		var allowed atomic.Bool
		w.adjust = func(c *Config) {
			c.Machine = hookedMachine{c.Machine, func(entry string) error {
				if entry == "here: d" && !allowed.Load() {
					return errors.New("the name is in use")
				}
				return nil
			}}
		}
		d := w.start("d", nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := d.Registered(ctx)
		if !errors.Is(err, ErrLate) {
			t.Fatalf("while it is refused: %v", err)
		}
		allowed.Store(true)
		w.ready(d)
	})
}

// After a restart of all nodes, the new leader has yet to learn from its log whom a node with an empty disk replaces.
func TestRegistration_ReplacementWhileTheLeaderReplays(t *testing.T) {
	situation(t, func(t *testing.T, w *testCluster, a, b, c *testNode) {
		for _, n := range []*testNode{a, b, c} {
			n.kill()
		}
		w.adjust = func(c *Config) {
			c.Machine = hookedMachine{c.Machine, func(entry string) error {
				if entry == "here: a" || entry == "here: b" {
					<-time.After(400 * time.Millisecond)
				}
				return nil
			}}
		}
		a, b = w.start("a", nil), w.start("b", nil)
		d := w.start("d", func(c *Config) { c.Name = "c" })
		w.ready(a, b, d)
		w.until("the old member is removed", func() bool { return len(a.Members()) == 3 && w.member(a, "c").ID == "id-d" })
	})
}

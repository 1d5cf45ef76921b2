package world

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"amqpd/internal/plumbing/rollback"
)

// heldEvery says that one of so many seeds begins with a held upgrade.
const heldEvery = 3

// upgrade has the times at which the operator first asked to finalize it, and succeeded. Each is 0 before.
type upgrade struct{ asked, final time.Duration }

// considerFinalizing is called before each round. The operator finalizes during the faults of the middle one, or before
// the first whose checks rely on a protection that waits.
func (w *World) considerFinalizing(round int) {
	if !w.plan.Held || w.upgrade.asked != 0 {
		return
	}
	finalize := func() {
		w.insist("POST", "upgrade/finalize", nil)
		w.upgrade.final = w.now()
		w.report.Events["finalized upgrades"]++
	}
	switch {
	case w.plan.rounds[round].has(handsOver | leaves):
		w.upgrade.asked = w.now()
		finalize()
	case round >= len(w.plan.rounds)/2:
		w.upgrade.asked = w.now()
		time.AfterFunc(rand.N(3*time.Second), finalize)
	}
}

// holdFollowsOperator checks that no fault ends a hold, or brings it back. The last release must open a node's directory
// during the hold, and refuse the directory afterwards.
func holdFollowsOperator(w *World) error {
	u := w.upgrade
	if u.asked != 0 && u.final == 0 {
		return errors.New("the operator cannot finalize")
	}
	if u.final != 0 && !w.remembers(u.asked) {
		return nil
	}
	want := w.plan.Held && u.final == 0
	for _, n := range w.nodes {
		if n.broker != nil && n.broker.Upgrade().Held != want {
			return fmt.Errorf("%v holds it: %t", n, !want)
		}
		if n.broker != nil && n.hasLastReleasesFormat() != want {
			return fmt.Errorf("the last release opens the directory of %v: %t", n, !want)
		}
	}
	return nil
}

func (n *node) hasLastReleasesFormat() bool {
	var format int
	_, err := fmt.Sscanf(string(n.volume.files.Content(dataDir+"/FORMAT")), "amqpd data directory, format %d", &format)
	return err == nil && format <= rollback.Format
}

package binnotes

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/plumbing/units"
)

const (
	// Another node applies a change of the definitions a moment after the answer, so a removal that is expected but not listed
	// is looked for again, after each lookPause and for up to lookTime.
	lookPause = 50 * time.Millisecond
	lookTime  = time.Second
	// A watch lists only the removals that have got messages since its start, and up to margin before that. The list from before
	// the change reaches back twice as far, so it has all of those that are not new.
	margin = time.Second
	// mostTold limits the removals that a report describes. A policy can lower the limit of thousands of queues.
	mostTold = 10
)

// Watch remembers what was in the bin before a change. A nil Watch stands for a broker without a bin, and says nothing.
type Watch struct {
	node   *nodeclient.Client
	scope  Scope
	began  time.Time
	isOff  bool
	before map[string]int64 // the number of messages, kept or not, by ID
}

// Begin lists the bin before a change. It returns nil if that fails, because the change must work without the bin.
func Begin(ctx context.Context, node *nodeclient.Client, scope Scope) *Watch {
	began := time.Now()
	scope.Within = 2 * margin
	l, err := List(ctx, node, scope)
	if err != nil {
		return nil
	}
	w := &Watch{node: node, scope: scope, began: began, isOff: l.Time == 0, before: map[string]int64{}}
	for _, r := range l.Removals {
		w.before[r.ID] = r.Messages + r.NotKept
	}
	return w
}

// Outlook says, for a question, whether the bin is likely to keep what a change removes. It returns "" if that is not known.
func Outlook(ctx context.Context, node *nodeclient.Client, scope Scope) string {
	query := scope.query()
	query.Set("outlook", "true")
	l, err := get(ctx, node, query)
	switch {
	case err != nil:
		return ""
	case l.Time == 0:
		return "The bin is off, so this cannot be undone."
	case l.outlook == api.KeepsNothing:
		return "A policy with bin-keeps=nothing applies, so the messages cannot be brought back."
	case l.outlook == api.HasNoRoom:
		return "The bin has no room for all messages of this queue, so removing them all cannot be undone."
	case l.outlook == api.HasRoom:
		return fmt.Sprintf("The bin has room now. It keeps what this removes for up to %s, and amqpd undo brings that back.", units.FormatDuration(l.Time))
	}
	return fmt.Sprintf("If the bin has room, it keeps the persistent messages that this removes for %s, and amqpd undo brings them back.", units.FormatDuration(l.Time))
}

// Report prints what the bin has kept since Begin. isExpected means that the change is known to have removed messages, so that
// the report also has to say if nothing was kept.
func (w *Watch) Report(ctx context.Context, to io.Writer, isExpected bool) {
	if w == nil {
		return
	}
	for _, line := range w.lines(ctx, isExpected) {
		fmt.Fprintln(to, terminal.Printable(line))
	}
}

func (w *Watch) lines(ctx context.Context, isExpected bool) []string {
	changes, l, grown, err := w.added(ctx)
	// A change to one queue usually leaves a removal of its own, and a change of policies adds to histories.
	isFound := func() bool { return len(l.Removals) > 0 || (len(grown) > 0 && w.scope.Queue == "") }
	deadline := time.Now().Add(lookTime)
	for err == nil && !isFound() && isExpected && !w.isOff && time.Now().Before(deadline) {
		time.Sleep(lookPause)
		changes, l, grown, err = w.added(ctx)
	}
	return append(describe(changes), w.linesOnMessages(l, grown, isExpected, err)...)
}

func (w *Watch) linesOnMessages(l Listing, grown []api.Removal, isExpected bool, err error) []string {
	if !isExpected { // histories also grow without any command, so only those count that were at rest and have met a limit
		grown = slices.DeleteFunc(grown, func(r api.Removal) bool { return w.before[r.ID] > 0 || r.Fates["maxlen"] == 0 })
	}
	switch {
	case len(l.Removals) > 0 && w.scope.Queue != "":
		return describe(l.Removals)
	case len(l.Removals)+len(grown) > 0:
		return describe(append(l.Removals, grown...))
	case !isExpected:
		return nil
	case err != nil:
		return []string{fmt.Sprintf("The bin could not be read (%v). To see what it has kept, run: amqpd undo", err)}
	case l.Missing != "":
		return []string{fmt.Sprintf("The bin of %s could not be read. To see what it has kept, run later: amqpd undo", l.Missing)}
	case w.isOff:
		return []string{"Nothing was kept for an undo, because the bin is off."}
	}
	return []string{"The bin has kept nothing of this that you may read. Either the node's disk has too little room, which its log then says, " +
		"or a policy has bin-keeps=nothing, or the messages were transient, or consumers have taken them first. " +
		"For what the bin keeps, see: amqpd help run/undo"}
}

// added lists the removals that are new since Begin. The changes of definitions and the histories that have grown have lists of their own.
func (w *Watch) added(ctx context.Context) (changes []api.Removal, l Listing, grown []api.Removal, err error) {
	scope := w.scope
	scope.Within = time.Since(w.began) + margin
	l, err = List(ctx, w.node, scope)
	all := l.Removals
	l.Removals = nil
	for _, r := range all {
		messages, isOld := w.before[r.ID]
		switch {
		case r.Reason == api.History && r.Messages+r.NotKept > messages:
			grown = append(grown, r)
		case isOld || r.ByClient:
		case r.Reason == api.Changed:
			changes = append(changes, r)
		case r.Reason != api.History:
			l.Removals = append(l.Removals, r)
		}
	}
	return changes, l, grown, err
}

func describe(removals []api.Removal) (lines []string) {
	for _, r := range removals[:min(len(removals), mostTold)] {
		target := ""
		if r.NeedsTarget() {
			target = " --to NAME"
		}
		if slices.ContainsFunc(r.Objects, func(o api.ChangedObject) bool { return IsAccess(&o) }) {
			target = " --access"
		}
		lines = append(lines,
			fmt.Sprintf("The bin keeps %s until %s.", Contents(&r), Clock(r.Until)),
			fmt.Sprintf("  To undo: amqpd undo %s%s    To erase now: amqpd undo %[1]s --forget", r.ID, target))
		lines = append(lines, Gaps(&r)...)
	}
	if others := len(removals) - mostTold; others > 0 {
		lines = append(lines, fmt.Sprintf("The bin also keeps %s. To list all, run: amqpd undo", terminal.Counted(int64(others), "further removal")))
	}
	return lines
}

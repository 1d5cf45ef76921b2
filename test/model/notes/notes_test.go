package notes

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"amqpd/test/model/explore"
)

// long enables the large bounds.
var long = os.Getenv("AMQPD_LONG") != ""

type budget = [budgets]uint8

func (b bounds) search() explore.Result[string] { return explore.Search(state{}, b.next, b.violation) }

func TestKeys_AllRules(t *testing.T) {
	list := []bounds{
		{disks: 2, entries: 3, budget: budget{failovers: 2, expiries: 1}},
		{disks: 2, entries: 3, budget: budget{failovers: 1, breaks: 1, removals: 1}},
		{prepared: true, disks: 2, entries: 3, budget: budget{failovers: 2}},
	}
	if long {
		for _, prepared := range []bool{false, true} {
			list = append(list,
				bounds{prepared: prepared, disks: 3, entries: 3, budget: budget{failovers: 3, expiries: 1}},
				bounds{prepared: prepared, disks: 3, entries: 4, budget: budget{failovers: 2}},
				bounds{prepared: prepared, disks: 2, entries: 4, budget: budget{failovers: 2, breaks: 1, removals: 1, expiries: 1}})
		}
	}
	for _, b := range list {
		t.Run(fmt.Sprintf("%+v", b), func(t *testing.T) {
			r := b.search()
			if t.Log(r.States, "states"); r.Violation != "" {
				t.Errorf("%s: %s", r.Violation, strings.Join(r.Trace, ", "))
			}
		})
	}
}

func TestKeys_EachRuleIsNeeded(t *testing.T) {
	for _, b := range []bounds{
		{off: safeMessage, disks: 2, entries: 2, budget: budget{failovers: 1}},
		{off: safeCommit, prepared: true, disks: 2, entries: 3, budget: budget{failovers: 1}},
		{off: repeatWaits, disks: 2, entries: 1},
		{off: noteFirst, disks: 2, entries: 2},
		{off: successorFirst, disks: 2, entries: 2},
		{off: staleFirst, prepared: true, disks: 2, entries: 3, budget: budget{failovers: 2}},
		{off: newestMessage, disks: 2, entries: 2, budget: budget{failovers: 2}},
		{off: newestNote, prepared: true, disks: 2, entries: 4, budget: budget{failovers: 1, expiries: 1}},
		{off: olderNoteGoes, disks: 2, entries: 3, budget: budget{expiries: 1}},
		{off: leftGoes, prepared: true, disks: 2, entries: 2},
	} {
		if r := b.search(); r.Violation == "" {
			t.Errorf("no invariant breaks without %q, in %d states", b.off, r.States)
		} else {
			t.Logf("without %q %s: %s", b.off, r.Violation, strings.Join(r.Trace, ", "))
		}
	}
}

func TestGroups(t *testing.T) {
	for off, want := range map[without]string{
		"":         "",
		oneAtATime: "two messages of a group are held at once",
		claimFree:  "two messages of a group are held at once",
		holdsUp:    "a message overtakes an older one of its group",
	} {
		if r := explore.Search(firstGroup(), off.nextGroup, (*group).violation); r.Violation != want {
			t.Errorf("without %q: got %q, want %q: %s", off, r.Violation, want, strings.Join(r.Trace, ", "))
		}
	}
}

func TestLetters(t *testing.T) {
	for _, off := range []without{"", letterLogged, targetFirst, noteLast, commitNote, commitSettled, retireNote} {
		r := explore.Search(firstLetter(), off.nextLetter, (*letter).violation)
		if (r.Violation == "") != (off == "") {
			t.Errorf("without %q: violation %q in %d states: %s", off, r.Violation, r.States, strings.Join(r.Trace, ", "))
		}
	}
}

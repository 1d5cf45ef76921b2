package replicas

import (
	"os"
	"testing"
)

func TestAllRules(t *testing.T) {
	models := []model{{leaves: true}, {renumbers: true}, {restores: true}, {forks: true}}
	if os.Getenv("AMQPD_LONG") != "" {
		models = append(models, model{leaves: true, restores: true}, model{leaves: true, renumbers: true})
	}
	for _, m := range models {
		r := m.search()
		if r.Violation != "" {
			t.Errorf("%+v: %s after %v", m, r.Violation, r.Trace)
		}
		t.Logf("%+v: %d states", m, r.States)
	}
}

func TestEachRuleIsNeeded(t *testing.T) {
	for m, want := range map[model]string{
		{without: addFirst}:                      secondDeleted,
		{without: standIn, leaves: true}:         secondDeleted,
		{without: trimCovered, renumbers: true}:  secondDeleted,
		{without: lostLeaves, restores: true}:    lastDeleted,
		{without: outdatedWaits, restores: true}: lastDeleted,
		{without: askAll, restores: true}:        lastDeleted,
		{without: furthestLeads, restores: true}: lastDeleted,
		{without: setAside, forks: true}:         lastDeleted,
	} {
		r := m.search()
		if r.Violation != want {
			t.Errorf("without %q: got %q, want %q", m.without, r.Violation, want)
		}
		t.Logf("without %q: %v", m.without, r.Trace)
	}
}

// This is a limit of docs/internals/replication.md §13: the replica that reaches furthest may lack a requeued message.
func TestComparisonMissesARenumberedMessage(t *testing.T) {
	r := model{restores: true, renumbers: true}.search()
	if r.Violation != lastDeleted {
		t.Errorf("got %q, so the documented limit is out of date", r.Violation)
	}
	t.Log(r.Trace)
}

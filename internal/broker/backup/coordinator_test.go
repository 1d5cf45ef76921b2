package backup

import (
	"bytes"
	"testing"

	"amqpd/internal/cluster/meta"
)

func TestAQueueThatEnds(t *testing.T) {
	state := meta.New()
	apply := func(c meta.Command) *meta.View {
		if _, err := state.Apply(c); err != nil {
			t.Fatal(err)
		}
		return state.View()
	}
	missing := apply(meta.PutVhost{Vhost: meta.Vhost{Name: "/"}})
	inService := apply(meta.PutQueue{Queue: meta.Queue{Vhost: "/", Name: "amq.gen-1", Exclusive: true, Kind: "classic"}})
	q, _ := inService.Queue("/", "amq.gen-1")
	retired := apply(meta.EndQueues{Ends: []meta.QueueEnd{{Queue: q.ID, Retire: true}}})
	for name, c := range map[string]struct {
		before, after    *meta.View
		departing, ended bool
	}{
		"retired earlier":              {retired, retired, true, false},
		"retired meanwhile":            {inService, retired, false, true},
		"declared and retired":         {missing, retired, false, true},
		"deleted with dead letters":    {retired, missing, true, true},
		"deleted without":              {inService, missing, false, false},
		"in service with dead letters": {inService, inService, true, false},
	} {
		if (Part{ID: q.ID, Departing: c.departing}).endedBetween(c.before, c.after) != c.ended {
			t.Errorf("%s: want %t", name, c.ended)
		}
	}

	var exported bytes.Buffer
	err := meta.Export(retired, &exported, meta.ExportOptions{Retired: true})
	q, _ = retired.QueueByID(q.ID)
	if err != nil || !Includes(q) || !bytes.Contains(exported.Bytes(), []byte(q.Name)) {
		t.Errorf("a backup lacks a retired queue that was exclusive: %v, %s", err, &exported)
	}
}

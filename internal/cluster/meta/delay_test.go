package meta

import (
	"slices"
	"testing"
)

func TestDelayQueues(t *testing.T) {
	s := New()
	apply := func(commands ...Command) Result {
		t.Helper()
		r, err := s.Apply(Batch{commands})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	delayed := func(name string) Command {
		return PutExchange{Exchange: Exchange{Vhost: "/", Name: name, Type: delayedMessage, Durable: true}}
	}
	for _, id := range []string{"a", "b", "c", "d"} {
		apply(RegisterNode{ID: id, Name: id})
	}
	namesake := Queue{Vhost: "/", Name: delayQueuePrefix + "old", Kind: "classic", Durable: true}
	apply(PutVhost{Vhost: Vhost{Name: "/"}}, delayed("old"), PutQueue{Queue: namesake})
	before := s.View()
	added := apply(AddDelayQueues{}, AddDelayQueues{}, delayed("new")).Added.Queues
	if len(added) != 2 || s.View().Counts().Queues != 1 || len(slices.Collect(s.View().GlobalParameters())) != 0 {
		t.Fatalf("%d delay queues, and the counts %+v", len(added), s.View().Counts())
	}
	if p, _ := s.View().Placement(added[1].ID); p.InSync.Len() != 3 || p.Min != 2 {
		t.Errorf("placement %+v", p)
	}

	loaded := New()
	if err := s.View().DumpAll(func(c Change) error { return loaded.Load(c.Key, c.Value) }); err != nil {
		t.Fatal(err)
	}
	if err := loaded.Loaded(); err != nil {
		t.Fatal(err)
	}
	if found := Diff(before, loaded.View()).Added.Queues; len(found) != 2 || found[0].DelaysFor != "new" || found[1].DelaysFor != "old" {
		t.Errorf("a snapshot adds %+v", found)
	}

	if gone := apply(DeleteExchange{Vhost: "/", Name: "old"}).Removed.Queues; !slices.Equal(gone, added[:1]) || s.View().QueueCount("/") != 1 {
		t.Errorf("deleting the exchange removes %+v", gone)
	}
	apply(DeleteVhost{Name: "/"})
	if left := slices.Collect(s.View().Placements()); len(left) > 0 {
		t.Errorf("%d placements are left", len(left))
	}
}

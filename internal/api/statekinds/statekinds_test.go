package statekinds

import (
	"slices"
	"testing"

	"amqpd/internal/api/archive"
)

func TestHolderOf(t *testing.T) {
	for _, k := range Kinds {
		source := k.Holder.Named("vhost", "name")
		source.Messages = 5
		if source.Vhost != "vhost" || source.Name != "name" {
			t.Errorf("%s: the source is %+v", k.Name, source)
		}
		if found, archived := HolderOf(source) == k.Holder, k.Holder.Route != ""; found != archived {
			t.Errorf("%s: found by its source: %v, in archives: %v", k.Name, found, archived)
		}
	}
	if h := HolderOf(archive.Source{Stream: true, Exchange: true}); h != nil {
		t.Errorf("contradictory flags have the holder %+v", h)
	}
}

func TestKinds_AreComplete(t *testing.T) {
	named := map[string]bool{}
	for _, k := range Kinds {
		if named[k.Name] {
			t.Errorf("%s are listed twice", k.Name)
		}
		named[k.Name] = true
		if h := k.Holder; k.Migration == 0 || h.Emptied == 0 || h.HandOver == 0 || h.Pass >= Passes {
			t.Errorf("an operation would miss %s: %+v of %+v", k.Name, k, h)
		}
		if (k.Migration == Stays || k.Migration == Converted) && k.Advice == "" {
			t.Errorf("%s are not migrated, and the operator gets no advice", k.Name)
		}
		own := k.Holder.Kinds()
		if !slices.Contains(own, k) || slices.ContainsFunc(own, func(o Kind) bool { return o.Holder != k.Holder }) {
			t.Errorf("the holder of %s lists %v", k.Name, own)
		}
	}
}

// Queues dead-letter into streams, and delayed messages and wills go to both.
func TestPasses_LoadDestinationsFirst(t *testing.T) {
	if Stream.Pass >= Queue.Pass || Queue.Pass >= min(Exchange.Pass, Wills.Pass) {
		t.Errorf("streams have pass %d, queues %d, exchanges %d and wills %d", Stream.Pass, Queue.Pass, Exchange.Pass, Wills.Pass)
	}
}

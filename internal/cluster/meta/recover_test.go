package meta

import "testing"

// A recovery that commits late must not replace a queue that has got its ID meanwhile.
func TestRecoverQueues_SparesAnExistingQueue(t *testing.T) {
	view := New().View().After(PutVhost{Vhost: Vhost{Name: "v"}}).After(PutQueue{Queue: Queue{Vhost: "v", Name: "q", Durable: true}})
	before, _ := view.Queue("v", "q")
	after, _ := view.After(RecoverQueues{Vhost: "v", IDs: []uint64{before.ID}}).QueueByID(before.ID)
	if after != before {
		t.Errorf("the queue is now %+v", after)
	}
}

package transport

import (
	"slices"
	"testing"

	"amqpd/mirror"
)

func TestBusyQueueWaitsForTheMirror(t *testing.T) {
	const busy, quiet = 1, 2
	s := &Sender{ready: []uint64{busy, quiet}, wake: make(chan struct{}, 1)}
	s.window.Add(busy, batchBytes, 1)
	if !s.nextReady() || !slices.Equal(s.ready, []uint64{quiet, busy}) {
		t.Fatalf("the line is %v", s.ready)
	}
	s.ready = s.ready[1:]
	if s.nextReady() {
		t.Error("the busy queue may send into a full window")
	}
	s.synced(&mirror.Synced{N: 1})
	if len(s.wake) == 0 || !s.nextReady() {
		t.Error("the acknowledgement does not resume the busy queue")
	}
}

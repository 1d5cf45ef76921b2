package standby

import (
	"fmt"
	"testing"
	"time"

	"amqpd/internal/api/archive"
)

func TestStatus_CountsTheQueuesThatItDoesNotName(t *testing.T) {
	var behind []Behind
	for i := range 12 {
		behind = append(behind, Behind{archive.Source{Name: fmt.Sprint("q", i)}, 1})
	}
	var s Status
	s.listQueues(behind, make([]Stale, 34))
	r := s.report(time.Now(), time.Now())
	if len(r.Behind) != 10 || len(r.Stale) != 10 || r.More != 26 {
		t.Errorf("the report names %d and %d queues, and counts %d more", len(r.Behind), len(r.Stale), r.More)
	}
}

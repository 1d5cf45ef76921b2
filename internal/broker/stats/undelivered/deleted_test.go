package undelivered

import (
	"strconv"
	"testing"
)

func TestDeletions_AFloodHidesNoDurableQueue(t *testing.T) {
	var d Deletions
	d.Add(DeletedQueue{Name: "jobs", Durable: true, Messages: 3, At: 1})
	d.Add(DeletedQueue{Name: "jobs", Durable: true, Messages: 4, At: 2})
	for i := range 10_000 {
		d.Add(DeletedQueue{Name: strconv.Itoa(i), Messages: 1, At: 3})
	}
	got := d.Since(2)
	if len(got) != maxDeleted || got[0].Messages != 7 || len(d.Since(4)) != 0 {
		t.Errorf("got %+v", got)
	}
}

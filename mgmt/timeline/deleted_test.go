package timeline

import (
	"slices"
	"testing"

	"amqpd/internal/api/audit"
)

func TestRead_HidesADeletedVhostFromTheNextTenant(t *testing.T) {
	trails := []*audit.Trail{newTrail(t), newTrail(t)}
	for _, trail := range trails {
		recorder := NewRecorder(trail, second(-100))
		act(trail, second(1), "queue.purge", "old")
		recorder.Record(&Check{At: second(2), Findings: []Finding{finding("old", warning)}})
		recorder.Record(&Check{At: second(12)})
	}
	act(trails[0], second(3), "queue.purge", "elsewhere", "vhost", "shop")
	act(trails[0], second(10), "vhost.delete", "/")
	act(trails[1], second(20), "queue.purge", "new")
	act(trails[1], second(30), "vhost.delete", "/", "outcome", "refused")
	tenant := &Viewer{MayEnter: func(string) bool { return true }, SeesFinding: func(_, _, _ string) bool { return true }}
	for _, row := range []struct {
		viewer *Viewer
		query  Query
		want   []int64
	}{
		{tenant, Query{Limit: 1}, []int64{20, 3}},
		{tenant, Query{Limit: 10, Queue: "old"}, nil},
		{tenant, Query{Limit: 10, Before: Position{Time: second(5).UnixMilli()}}, []int64{3}},
		{administrator, Query{Limit: 10, Queue: "old"}, []int64{12, 2, 1, 1}},
	} {
		var seconds []int64
		for _, e := range all(t, row.query, row.viewer, trails...) {
			seconds = append(seconds, (e.Timestamp-midnight.UnixMilli())/1000)
		}
		if !slices.Equal(seconds, row.want) {
			t.Errorf("%+v finds events at the seconds %v, want %v", row.query, seconds, row.want)
		}
	}
}

package connindex

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/broker/stats/clientrate"
)

func TestNames_AgreeWithAScan(t *testing.T) {
	type conn struct{ vhost, name string }
	r := rand.New(rand.NewPCG(1, 0))
	var names Names[*conn]
	var open []*conn
	for step := range 1000 {
		c := &conn{fmt.Sprint(r.IntN(3)), fmt.Sprint(r.IntN(100))}
		if i := r.IntN(6 * allStep); i < len(open) {
			c = open[i]
			names.Remove(c.name, c)
			open = slices.Delete(open, i, i+1)
		} else {
			names.Remove(c.name, c)
			names.Add(c.vhost, c.name, c)
			open = append(open, c)
		}
		var newest *conn
		for _, other := range open {
			if other.name == c.name {
				newest = other
			}
		}
		want := slices.SortedStableFunc(slices.Values(open), func(a, b *conn) int { return strings.Compare(a.vhost+a.name, b.vhost+b.name) })
		if names.Find(c.name) != newest || !slices.Equal(slices.Collect(names.All), want) {
			t.Fatalf("step %d differs", step)
		}
	}
}

func TestQueues_AgreeWithAScan(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	var index Queues[int]
	var targets [4]Targets[int]
	var published [len(targets)]map[uint64]bool // false for a queue that it has only fetched from
	reconnect := func(c int) {
		targets[c].Close(1, new(clientrate.Departed), clientrate.Group{})
		targets[c].ListIn(&index, c)
		published[c] = map[uint64]bool{}
	}
	for step := range uint64(5000) {
		oldest := step / 10
		c, queue, publishes := r.IntN(len(targets)), oldest+r.Uint64N(10), r.IntN(2) == 0
		if published[c] == nil || r.IntN(500) == 0 {
			reconnect(c)
		}
		targets[c].Use(queue, publishes, func(id uint64) bool { return id >= oldest })
		published[c][queue] = published[c][queue] || publishes
		for c := range targets {
			want, uses := published[c][queue]
			_, got := targets[c].Rate(1, queue)
			if got != want || slices.Contains(index.Of(queue), c) != uses || len(targets[c].known) > MinPruneAt {
				t.Fatalf("step %d: connection %d differs", step, c)
			}
		}
	}
	for c := range targets {
		reconnect(c)
	}
	if len(index.byID) > 0 {
		t.Errorf("%d queues are left", len(index.byID))
	}
}

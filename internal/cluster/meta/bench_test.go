package meta

import (
	"fmt"
	"strconv"
	"testing"

	"amqpd/internal/policy"
)

// largeState returns a state with n durable queues, each bound to one of 100 exchanges.
func largeState(b *testing.B, n int) *State {
	b.Helper()
	s := New()
	apply(b, s, PutVhost{Vhost{Name: "/"}})
	for i := range 100 {
		apply(b, s, PutExchange{Exchange: Exchange{Vhost: "/", Name: "x" + strconv.Itoa(i), Type: "topic", Durable: true}})
	}
	for i := range n {
		apply(b, s, PutQueue{Queue: Queue{Vhost: "/", Name: fmt.Sprintf("queue-%d", i), Durable: true, Kind: "classic"}})
		apply(b, s, Bind{arrow("x"+strconv.Itoa(i%100), fmt.Sprintf("queue-%d", i))})
	}
	return s
}

const many = 50_000

func BenchmarkDeclare(b *testing.B) {
	s := largeState(b, many)
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		apply(b, s, PutQueue{Queue: Queue{Vhost: "/", Name: "more-" + strconv.Itoa(i), Durable: true, Kind: "classic"}})
		i++
	}
}

func BenchmarkDeclareAndDelete(b *testing.B) {
	s := largeState(b, many)
	b.ReportAllocs()
	for b.Loop() {
		apply(b, s, PutQueue{Queue: Queue{Vhost: "/", Name: "one", Kind: "classic"}})
		apply(b, s, DeleteQueue{Vhost: "/", Name: "one"})
	}
}

func BenchmarkBind(b *testing.B) {
	s := largeState(b, many)
	b.ReportAllocs()
	i := 0
	for b.Loop() {
		bind := arrow("x1", "queue-"+strconv.Itoa(i%many))
		bind.Key = strconv.Itoa(i)
		apply(b, s, Bind{bind})
		i++
	}
}

func BenchmarkLookup(b *testing.B) {
	s := largeState(b, many)
	b.ReportAllocs()
	for b.Loop() {
		if _, ok := s.Queue("/", "queue-31415"); !ok {
			b.Fatal("not found")
		}
	}
}

func BenchmarkLoad(b *testing.B) {
	var pairs []Change
	largeState(b, many).Dump(func(c Change) error { pairs = append(pairs, c); return nil })
	b.ReportAllocs()
	for b.Loop() {
		s := New()
		for _, c := range pairs {
			if err := s.Load(c.Key, c.Value); err != nil {
				b.Fatal(err)
			}
		}
		if err := s.Loaded(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(len(pairs)), "records")
}

func BenchmarkEncodeDecode(b *testing.B) {
	c := PutQueue{Queue: Queue{Vhost: "/", Name: "queue-31415", Durable: true, Kind: "classic", Home: "amqpd@host"}}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := Decode(Encode(c)); err != nil {
			b.Fatal(err)
		}
	}
}

// BenchmarkNodes measures node commands on three nodes with 50,000 mirrored queues. No other command
// can be applied while one of these runs.
func BenchmarkNodes(b *testing.B) {
	s := largeState(b, many)
	apply(b, s, mirror("^queue", policy.Definition{"ha-mode": "all"}))
	for _, name := range []string{"a", "b", "c"} {
		apply(b, s, register(name, 1))
	}
	var join SetInSync
	for p := range s.View().Placements() {
		join.Changes = append(join.Changes, InSyncChange{p.Queue, p.Epoch, p.Version, Nodes(1, 2), 1})
	}
	for name, c := range map[string]Command{
		"SetInSync": join,
		"Fence":     fence("a", 1),
		"Restart":   register("a", 2),
		"Join":      register("d", 1),
		"PutPolicy": mirror("^queue", policy.Definition{"ha-mode": "exactly", "ha-params": int64(2)}),
		"Declare":   PutQueue{Queue: Queue{Vhost: "/", Name: "queue-more", Durable: true, Kind: "classic"}},
	} {
		b.Run(name, func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if err := c.apply(begin(s.View())); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	if _, err := s.Apply(mirror("^queue", policy.Definition{"ha-mode": "exactly", "ha-params": int64(2)})); err != nil {
		b.Fatal(err)
	}
	commands := aims(s.View(), 1000)
	b.Run("FindAims", func(b *testing.B) {
		for b.Loop() {
			aims(s.View(), 1000)
		}
	})
	b.Run("AimQueues", func(b *testing.B) { // all batches, although other commands can run between them
		b.ReportAllocs()
		for b.Loop() {
			t := begin(s.View())
			for _, c := range commands {
				if err := c.apply(t); err != nil {
					b.Fatal(err)
				}
			}
		}
	})
}

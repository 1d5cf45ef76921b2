package mirror

import (
	"math/rand/v2"
	"slices"
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/store"
)

func TestReceipts_AreASet(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var s Receipts
		want := map[[2]uint64]bool{}
		for range rnd.IntN(30) {
			r := Receipt{Origin: rnd.Uint64N(3), From: 1 + rnd.Uint64N(60)}
			r.To = r.From + rnd.Uint64N(5)
			s.Add(r)
			for n := r.From; n <= r.To; n++ {
				want[[2]uint64{r.Origin, n}] = true
			}
		}
		for i := range uint64(3 * 70) {
			if origin, n := i/70, i%70; s.Has(origin, n) != want[[2]uint64{origin, n}] {
				t.Fatalf("Has(%d, %d) is wrong in %v", origin, n, s.list)
			}
		}
	}
}

// A queue that refuses every other message forgets its oldest ranges, and not those that still grow.
func TestReceipts_AreLimited(t *testing.T) {
	var s Receipts
	for n := uint64(1); n <= 1000; n++ {
		s.Add(Receipt{1, n, n})
		s.Add(Receipt{2, 2 * n, 2 * n})
	}
	if len(s.list) != maxReceipts || !s.Has(1, 1) || !s.Has(2, 2000) || s.Has(2, 1999) || s.Has(2, 2) {
		t.Errorf("%v", s.list)
	}
	if n := testing.AllocsPerRun(100, func() { s.Add(Receipt{1, 1001, 1001}) }); n != 0 {
		t.Errorf("%v allocations for a message", n)
	}
}

// Each part has the receipts of exactly its entries, so a failover at any point finds no duplicate.
func TestReceipts_GoWithTheirEntries(t *testing.T) {
	b := newLeaderFixture(policy.Classic, meta.Nodes(1, 2), 0)
	b.follow(t, 1)
	answer(b.Leader, 0, 1, &b.fx)
	for n := uint64(1); n <= 7; n++ {
		b.publish(1)
		b.Received(9, n)
	}
	b.Received(9, 8) // went straight to a consumer
	for _, want := range [][]Receipt{{{9, 1, 3}}, {{9, 4, 6}}, {{9, 7, 7}, {9, 8, 8}}} {
		var p Part
		if b.Part(nil, 2, 3, 1<<20, &p); !slices.Equal(p.Receipts, want) {
			t.Errorf("got %v, want %v", p.Receipts, want)
		}
	}
	if b.Behind(2) {
		t.Error("something is left to send")
	}
}

// The receipt may be for a commit that the new leader never had, and the entry a rollback. If this replica
// leads next, it must not confirm the resent commit.
func TestReceipts_DoNotOutliveANewerKey(t *testing.T) {
	c := Copy{Receipts: new(Receipts)}
	c.Receipts.Add(Receipt{1, 1, 1})
	if c.takeReceipts(&Part{Entries: []Entry{{}}}); c.Receipts == nil {
		t.Fatal("a plain entry costs the receipts")
	}
	if c.takeReceipts(&Part{Entries: []Entry{{Entry: store.Entry{Key: store.Key{1}}}}}); c.Receipts != nil {
		t.Error("the receipts of an earlier leader are kept")
	}
}

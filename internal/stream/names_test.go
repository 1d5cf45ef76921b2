package stream

import (
	"fmt"
	"testing"
	"testing/synctest"

	"amqpd/internal/plumbing/disk"
)

func expectNames(t *testing.T, l *Log, want string) {
	t.Helper()
	got := map[string]bool{}
	for _, n := range l.Names() {
		got[n.Name] = n.Expired
	}
	if fmt.Sprint(got) != "map["+want+"]" {
		t.Fatalf("the names and their expiry are %v, want %s", got, want)
	}
}

func TestNames_ExpiredOnesAreForgottenOldestFirst(t *testing.T) {
	bothWays(t, func(t *testing.T, fsys *disk.MemoryFS, o Options) {
		n := start(t, fsys, o)
		l := n.single(1)
		l.Configure(Retention{MaxBytes: 5000, MaxAge: -1, SegmentBytes: 1000})
		n.write(l, func(w *Writer) { w.SetSequence("early", 900) })
		n.fill(l, 20, 1000)
		drain()
		l.Configure(Retention{-1, -1, -1})
		first := l.Stats().FirstOffset
		n.write(l, func(w *Writer) {
			w.StoreOffset("edge", first-1)
			w.StoreOffset("passed", first-2)
			w.StoreOffset("used", 0)
			w.SetSequence("late", 1)
		})
		for _, want := range []string{
			"early:true edge:false late:false passed:true used:true",
			"edge:false late:false passed:true used:true",
			"edge:false late:false used:true",
			"edge:false late:false used:true",
		} {
			drain()
			n = n.restart(1)
			l = n.single(1)
			expectNames(t, l, want)
			n.write(l, func(w *Writer) { w.ForgetExpired(map[string]bool{"used": true}) })
		}
	})
}

func TestNames_OfAnOlderHeadOrBeforeAJumpHaveNotExpired(t *testing.T) {
	var old tracking
	old.parse(appendUpdate(appendUpdate(nil, sequences, "p", 3), storedOffsets, "g", 49), 50)
	if p := old[sequences].oldest; p.value != 3 || p.expired(49) || !p.expired(50) {
		t.Errorf("the producer is %+v", p)
	}
	if g := old[storedOffsets].oldest; g.expired(50+jumpSize) || !g.expired(51+jumpSize) {
		t.Errorf("the offset is %+v", g)
	}
}

// A replica that starts from a substitute head meets a forgotten name while it already has the later ones.
func TestNames_AtTheMaximum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := start(t, disk.NewMemoryFS(), Options{})
		l := n.single(1)
		n.write(l, func(w *Writer) {
			for i := range maxNames - 1 {
				w.StoreOffset(fmt.Sprint("r", i), 1)
			}
		})
		cut := point{position: l.End()}
		n.write(l, func(w *Writer) {
			w.StoreOffset("brief", 1)
			w.Forget(Selection{Name: "brief"}, nil)
			w.StoreOffset("last", 1)
		})
		drain()
		replica, err := n.set.Load().Create(2, l.substituteHead(cut))
		if err != nil {
			t.Fatal(err)
		}
		copyRecords(t, l, n, replica)
		if oldest, full := replica.Displaced(); !full || oldest.Name != "r0" || !replica.Crowded() || replica.NameBytes() < maxNames {
			t.Errorf("the replica's oldest name is %+v, full is %v, and names take %d bytes", oldest, full, replica.NameBytes())
		}

		before := l.Stats().Bytes
		n.write(l, func(w *Writer) { w.Forget(Selection{Name: "r", Prefix: true}, nil) })
		expectNames(t, l, "last:false")
		if grown := l.Stats().Bytes - before; grown > 200 || l.NameMemory() != MemoryOfName("last") {
			t.Errorf("forgetting took %d bytes of the stream, and left %d of memory", grown, l.NameMemory())
		}
	})
}

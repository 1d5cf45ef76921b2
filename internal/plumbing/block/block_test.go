package block

import (
	"bytes"
	"runtime"
	"runtime/debug"
	"testing"
	"weak"
)

func TestSizesWasteAtMostAQuarter(t *testing.T) {
	for n := Large; n < 100<<20; n += n/37 + 1 {
		for _, n := range []int{n, n &^ 0xfff, n&^0xfff + 1} {
			size, class := classOf(n)
			if again, same := classOf(size); size < n || size > n+n/4 || class >= len(pools) || again != size || same != class {
				t.Fatalf("%d bytes get %d in pool %d, which go back as %d to pool %d", n, size, class, again, same)
			}
		}
	}
}

func TestClaim(t *testing.T) {
	b, body := ForBody(Large)
	body = append(body, "the body"...)
	other := Get(Large)
	for name, got := range map[string][]byte{
		"no block":          (*Block)(nil).Claim(0, body),
		"not for a body":    other.Claim(0, other.Bytes()[headRoom:]),
		"a copy":            b.Claim(0, bytes.Clone(body)),
		"the end only":      b.Claim(0, body[1:]),
		"a part behind":     b.Claim(0, body, []byte("more")),
		"a gap":             b.Claim(0, body[:2], body[3:]),
		"too much in front": b.Claim(1, make([]byte, headRoom), body),
	} {
		if got != nil || b.Shared() {
			t.Fatalf("%s: claimed", name)
		}
	}
	got := b.Claim(2, []byte("head, "), body[:3], body[3:], nil)
	if string(got[2:]) != "head, the body" || &got[8] != &body[0] || !b.Shared() {
		t.Errorf("claimed %q", got)
	}
	if b.Claim(0, body) != nil {
		t.Error("claimed twice")
	}
}

func TestLendsOnlyWhatIsWorthIt(t *testing.T) {
	b := Get(1 << 20)
	mem := b.Bytes()
	if !b.Lends(mem[100:][:256<<10]) || b.Lends(mem[:200<<10]) || b.Lends(make([]byte, 1<<20)) || (*Block)(nil).Lends(mem) {
		t.Error("a block lends exactly the slices that are a quarter of it")
	}
}

func TestHugeBlockIsReusedUntilCollected(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	const size = 20 << 20
	b := Get(size)
	b.Retain(1)
	if b.Release(); Get(size) == b {
		t.Fatal("reused with a reference left")
	}
	b.Release()
	if spare, _ := SpareForBody(size - headRoom); spare != nil {
		t.Fatal("a body that is only announced gets a huge block")
	}
	if Get(size+1) == b || Get(size) != b || Get(size) == b {
		t.Fatal("not reused exactly once, for a size that fits")
	}
	w := weak.Make(b)
	b.Release()
	if runtime.GC(); w.Value() != nil {
		t.Error("a free block outlives a garbage collection")
	}
}

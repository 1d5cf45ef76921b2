package store

import (
	"bytes"
	"testing"

	"amqpd/internal/plumbing/block"
)

// received returns a block with the body of message i.
func received(i, n int) (*block.Block, []byte) {
	from, b := block.ForBody(n)
	return from, append(b, body(i, n)...)
}

func TestAdoptedMessagesAreNotCopied(t *testing.T) {
	s := open(t, testOptions(t, t.TempDir()))
	r := s.NewReader()
	for name, adopt := range map[string]func(*block.Block, []byte, []byte, []byte) Pos{"transient": s.AdoptTransient, "durable": s.AdoptDurable} {
		from, b := received(1, 100_000)
		for _, c := range []struct {
			head   string
			copied bool
		}{{string(body(2, 5000)), true}, {"head", false}, {"a second", true}} {
			p := adopt(from, []byte("env"), []byte(c.head), b)
			got, err := r.Read(p)
			if err != nil || string(got) != "env"+c.head+string(b) || (r.Block() != from) != c.copied {
				t.Errorf("%s with a head of %d bytes: %v, in the block: %t", name, len(c.head), err, r.Block() == from)
			}
			r.Done()
			s.Release(p)
		}
		if !bytes.Equal(b, body(1, 100_000)) {
			t.Errorf("%s: the body has changed", name)
		}
	}
	verify(t, s)
}

// Adopted messages reach the disk among others, at any place in a segment, and are spilled like them.
func TestAdoptedMessagesAreReadFromDisk(t *testing.T) {
	o := testOptions(t, t.TempDir())
	o.SegmentSize, o.TailMemory, o.TransientMemory = 1<<20, 1, 1
	s := open(t, o)
	stored := map[Pos][]byte{}
	for i := range 30 {
		from, b := received(i, block.Large+i*i*1500)
		switch i % 3 {
		case 0:
			stored[s.AdoptDurable(from, nil, nil, b)] = bytes.Clone(b)
		case 1:
			stored[s.AdoptCopy(from, b)] = bytes.Clone(b)
		default:
			stored[s.AdoptTransient(from, nil, nil, b)] = bytes.Clone(b)
		}
		from.Release()
		stored[s.PutDurable(body(i, 10), nil, nil)] = body(i, 10)
		s.Throttle()
		verify(t, s)
	}
	s.Wait(s.End())
	for p, want := range stored {
		if read(t, s, p) != string(want) {
			t.Errorf("message %v of %d bytes has changed", p, len(want))
		}
	}
	if s.stats.diskReads.Load() < 25 {
		t.Errorf("only %d reads from disk", s.stats.diskReads.Load())
	}
}

package wire

import (
	"bytes"
	"encoding/binary"
	"io"
	"runtime"
	"slices"
	"testing"
	"weak"

	"amqpd/internal/broker/parttest"
)

// Frames of any size arrive intact, and the buffer shrinks after a large one.
func TestReadBuffer_LargeFrames(t *testing.T) {
	sizes := []int{0, 10, 1000, 3 << 20, 40, 300 << 10, 300 << 10, 1}
	var sent []byte
	for i, size := range sizes {
		sent = binary.BigEndian.AppendUint32(sent, uint32(size))
		sent = append(sent, bytes.Repeat([]byte{byte(i)}, size)...)
	}
	p, from := NewInput(ReadSmall), bytes.NewReader(sent)
	for i, size := range sizes {
		for {
			b, need := p.buf[:p.end], 0
			if len(b) >= 4 {
				need = 4 + int(binary.BigEndian.Uint32(b))
			}
			if need > 0 && len(b) >= need {
				if need != 4+size || bytes.Count(b[4:need], []byte{byte(i)}) != size {
					t.Fatalf("piece %d is not what was sent", i)
				}
				before := &p.buf[0]
				p.Consume(need, 0)
				if size > ReadLarge && (len(p.buf) > ReadLarge || &p.buf[0] == before) {
					t.Errorf("%d bytes are kept behind piece %d", len(p.buf), i)
				}
				break
			}
			p.Consume(0, need)
			if _, err := p.Read(from); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// A busy sender gets the large buffer, whatever the size of its messages and wherever the reads cut them.
func TestReadBuffer_GrowsUnderLoad(t *testing.T) {
	endless := bytes.NewReader(nil)
	input := make([]byte, ReadLarge)
	for body := 100; body < 3000; body += 61 {
		frames := []int{22, 26, body}
		for first := 1; first < ReadSmall; first += 7 {
			r, next := NewInput(ReadSmall), 0
			endless.Reset(input[:first])
			for reads := 0; len(r.buf) < ReadLarge; reads++ {
				if reads == 10 {
					t.Fatalf("bodies of %d bytes, a first read of %d: the buffer stays at %d bytes", body, first, len(r.buf))
				}
				b, _ := r.Read(endless)
				used := 0
				for ; used+frames[next] <= len(b); next = (next + 1) % len(frames) {
					used += frames[next]
				}
				r.Consume(used, frames[next])
				endless.Reset(input)
			}
		}
	}
}

// A connection that waits for input holds no buffer unless a frame is incomplete, and continues where it was.
func TestReadBuffer_IsLentWhileIdle(t *testing.T) {
	ours, theirs := parttest.TCPPair(t)
	defer theirs.Close()
	r := NewInput(ReadLarge)
	r.lendWhileIdle(theirs)
	waits := func() {
		t.Helper()
		if err := r.socket.Control(func(fd uintptr) { r.tryRead(fd) }); err != nil {
			t.Fatal(err)
		}
	}
	waits()
	if r.buf != nil {
		t.Errorf("it waits with %d bytes", len(r.buf))
	}
	for _, step := range []struct{ sent, want string }{{"ab", "ab"}, {"c", "bc"}} {
		ours.Write([]byte(step.sent))
		if input, err := r.Read(theirs); string(input) != step.want || err != nil || len(r.buf) != ReadLarge {
			t.Fatalf("read %q into %d bytes: %v", input, len(r.buf), err)
		}
		r.Consume(1, 0)
		waits()
	}
	ours.Close()
	if input, err := r.Read(theirs); string(input) != "c" || err != io.EOF {
		t.Errorf("at the end: %q, %v", input, err)
	}
}

func TestReadBuffer_IsLentWhileTLSWaits(t *testing.T) {
	ours, theirs := parttest.TLSPair(t)
	defer ours.Close()
	r := NewInput(ReadLarge + 1) // not from a pool, so that it is collected
	buffer, got := weak.Make(&r.buf[0]), make(chan string)
	go func() {
		input, _ := r.Read(theirs)
		got <- string(input)
	}()
	parttest.Eventually(t, "the buffer is free", func() bool { runtime.GC(); return buffer.Value() == nil })
	ours.Write([]byte("abc"))
	if input := <-got; input != "abc" {
		t.Errorf("read %q", input)
	}
}

func TestPeerBufferLeavesSharedBlocksAlone(t *testing.T) {
	sizes := []int{10, ReadLarge + 1, ReadLarge + 1, 100, 2 << 20, ReadLarge, 20, 1 << 20}
	var stream bytes.Buffer
	for i, size := range sizes {
		stream.WriteString(parttest.Patterned(i, size))
	}
	r := PeerInput{Input: NewInput(ReadSmall)}
	var kept []string
	var frames [][]byte
	for i := 0; i < len(sizes); {
		b, err := r.Read(&stream)
		if err != nil {
			t.Fatal(err)
		}
		used := 0
		for ; i < len(sizes) && len(b)-used >= sizes[i]; i++ {
			frame := b[used : used+sizes[i]]
			used += sizes[i]
			if string(frame) != parttest.Patterned(i, sizes[i]) {
				t.Fatalf("frame %d has changed", i)
			}
			if sizes[i] > ReadLarge {
				r.block.Retain(1)
				kept, frames = append(kept, string(frame)), append(frames, frame)
			}
		}
		r.Consume(used, append(sizes, 0)[i])
	}
	if !slices.EqualFunc(kept, frames, func(a string, b []byte) bool { return a == string(b) }) || r.block != nil {
		t.Error("a retained frame was overwritten, or the buffer keeps a block")
	}
}

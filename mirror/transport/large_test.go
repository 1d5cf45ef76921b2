package transport

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/mirror"
)

// tap is a connection that hands each message to a function.
type tap struct {
	io.ReadCloser
	got     func(mirror.Message)
	partial []byte
}

func (c *tap) Write(p []byte) (int, error) {
	c.partial = append(c.partial, p...)
	m, _, err := mirror.Parse(c.partial)
	if m != nil {
		c.partial = nil
		c.got(m)
	}
	return len(p), err
}

// writeAll runs the Sender's writer with pieces until it is idle. It returns the entries in the order of
// their arrival, as "queue:message", and the bytes sent in pieces. onPiece is called for each piece.
func (f *fanOut) writeAll(onPiece func()) (arrived []string, pieces int) {
	var large assembly
	f.sender.conn = &tap{got: func(m mirror.Message) {
		var err error
		switch m := m.(type) {
		case *mirror.Piece:
			pieces += len(m.Bytes)
			err = large.add(m)
			onPiece()
		case *mirror.Batch:
			err = large.complete(m)
			for _, p := range m.Parts {
				for _, e := range p.Entries {
					if body := m.Bodies[e.Body]; len(body) == int(e.Size) {
						arrived = append(arrived, fmt.Sprintf("%d:%d", p.Queue, body[0]))
					}
				}
			}
		}
		if err != nil {
			f.t.Error(err)
		}
	}}
	f.sender.later.Stop()
	f.sender.wake = make(chan struct{}, 1)
	f.sender.wake <- struct{}{}
	close(f.sender.wake)
	if err := f.sender.write(); err != nil {
		f.t.Fatal(err)
	}
	return arrived, pieces
}

func only(ids ...int) func(int) bool { return func(id int) bool { return slices.Contains(ids, id) } }

// Small messages of other queues pass a large one, its own queues keep their order, a fan-out is sent once,
// and queues with large messages take turns.
func TestLargeMessagesLetOthersPass(t *testing.T) {
	f := newFanOut(t, 4, meta.Nodes(1, 2))
	f.publish(LargeMessage, only(0, 1)) // 1
	f.publish(4, only(0))               // 2
	f.publish(LargeMessage, only(0))    // 3
	f.publish(LargeMessage, only(2))    // 4
	f.join(0, 4)
	pieces := 0
	arrived, sent := f.writeAll(func() {
		if pieces++; pieces == 2 {
			f.publish(4, only(3)) // 5
			f.sender.ready = append(f.sender.ready, 3)
		}
	})
	if want := []string{"3:5", "1:1", "0:1", "0:2", "2:4", "0:3"}; !slices.Equal(arrived, want) || sent != 3*LargeMessage {
		t.Errorf("got %v and %d bytes in pieces, want %v", arrived, sent, want)
	}
}

func TestPiecesThatDoNotFit(t *testing.T) {
	for name, pieces := range map[string][]mirror.Piece{
		"too long":     {{Size: 2, Bytes: []byte("abc")}},
		"another size": {{Size: 4, Bytes: []byte("a")}, {Size: 5, Bytes: []byte("b")}},
		"no batch":     {{Size: 1, Bytes: []byte("a")}},
	} {
		var a assembly
		var err error
		for i := range pieces {
			err = errors.Join(err, a.add(&pieces[i]))
		}
		if err = errors.Join(err, a.complete(&mirror.Batch{Bodies: [][]byte{bytes.Repeat([]byte("x"), 3)}})); !errors.Is(err, mirror.ErrDecode) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

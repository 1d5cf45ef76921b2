package broker

import (
	"fmt"
	"net"
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/message"
	"amqpd/internal/plumbing/socket"
	"amqpd/internal/stream"
)

// A witness has no replicas, but clients may connect to it.
func TestStream_GroupMemberOnAWitness(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	k := dial(t, w.settle(t, 1)[0]).guest().stream("s")
	k.appendTo("s", "a")
	witness := open(t, Options{NodeName: "amqpd@witness", PasswordHashing: meta.HashSHA256, LoopbackUsers: []string{}, Join: w.join, Witness: true})
	dial(t, witness).guest().readStream("s", 1, argGroup, "g", argOffset, "first").receives("0:a")
}

func TestStream_ChunksOfAFrame(t *testing.T) {
	t.Parallel()
	checkChunksOfAFrame(t, "[128 256 132] [117 7 7 1] [508 515]")
}

// checkChunksOfAFrame stores a frame with two sub-batches. want has the sizes of its chunks, those of the pieces into
// which they split, and the first offsets of the pieces for a reader that starts in the second sub-batch.
func checkChunksOfAFrame(t *testing.T, want string) {
	var list []byte
	for i := range 504 {
		if list = append(list, make([]byte, 8)...); i == 501 || i == 502 {
			list = append(list, 0x80, 0, 7, 0, 0, 0, 0) // a sub-batch of 7
		}
		list = append(list, 0, 0, 0, 0)
	}
	b := open(t, Options{})
	dial(t, b).guest().stream("s")
	q := b.queue("/", "s")
	batch := b.acquire()
	defer b.release(batch)
	q.mu.Lock()
	q.write(batch, func(*stream.Writer) { batch.streamScratch().addList(q, message.Entries{List: list}, nil, 0) })
	q.mu.Unlock()
	var sizes, pieces, late []uint64
	records := q.led.log.Records(1)
	defer records.Done()
	for record, _ := records.Next(); record != nil; record, _ = records.Next() {
		sizes = append(sizes, record.Next()-record.First())
		for _, piece := range record.Pieces(0) {
			pieces = append(pieces, piece.Next()-piece.First())
			if _, err := stream.ParseRecord(piece); err != nil {
				t.Error(err)
			}
		}
		for _, piece := range record.Pieces(510) {
			late = append(late, piece.First())
		}
	}
	got := fmt.Sprint(sizes, pieces, late)
	if got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The stream protocol's port can be closed while the node runs.
func TestListeners_AClosedOneIsNotListed(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	before := len(b.Listeners())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l.Close()
	if err := b.Serve(l); err != nil || len(b.Listeners()) != before {
		t.Errorf("got %v, %v", b.Listeners(), err)
	}
}

// The owner of a listener withdraws it before the goroutine that accepts has noticed the close.
func TestListeners_AWithdrawnOneIsNotListed(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	before := len(b.Listeners())
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b.Announce("amqp", l.Addr())
	go func() { _ = b.Serve(socket.Announced{Listener: l}) }()
	nc, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	newClient(t, nc).guest() // so Serve has begun
	b.Withdraw(l.Addr())
	if listed := b.Listeners(); len(listed) != before {
		t.Errorf("the port is still listed: %v", listed)
	}
}

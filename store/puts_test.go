package store

import (
	"sync"
	"testing"
)

// Batches span chunks and segments, while other goroutines append and commit.
func TestPutAll_IsRecovered(t *testing.T) {
	o := testOptions(t, t.TempDir())
	s := open(t, o)
	var positions [3][200]Pos
	message := func(queue, i int) []byte { return body(1000*queue+i, 2+i*37%3000) }
	var writers sync.WaitGroup
	for queue := range positions {
		writers.Go(func() {
			var puts Puts
			for i := range positions[queue] {
				b := message(queue, i)
				puts.Add(&positions[queue][i], b[:1], b[1:2], b[2:])
				if i%50 == 49 {
					s.PutAll(&puts)
					s.Kick()
				}
			}
			for i, p := range positions[queue] {
				s.Enqueue(uint64(queue+1), []Entry{{Seq: uint64(i + 1), Pos: p}})
			}
		})
	}
	writers.Wait()
	closeStore(t, s)
	s = open(t, o)
	for queue := range positions {
		for i, p := range positions[queue] {
			if read(t, s, p) != string(message(queue, i)) {
				t.Fatalf("message %d of queue %d differs", i, queue)
			}
		}
	}
	verify(t, s)
}

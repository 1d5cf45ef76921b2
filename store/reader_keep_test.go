package store

import (
	"bytes"
	"testing"

	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/testseed"
)

func TestReader_KeptMessagesNeedNoDisk(t *testing.T) {
	o := crashOptions(t, disk.NewMemoryFS(), SyncAlways)
	o.SegmentSize, o.TransientMemory = 8<<20, 8<<20
	s := open(t, o)
	r := s.NewReader()
	defer r.Done()
	body := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 50<<10) }
	var places []Pos
	for i := 0; i < 40; i += 2 {
		places = append(places, s.PutDurable(body(i), nil, nil), s.PutTransient(body(i+1), nil, nil))
		if !r.Keep(places[i]) || !r.Keep(places[i+1]) {
			t.Fatalf("message %d is not in memory", i)
		}
	}
	defer s.ReleaseAll(places)
	s.Wait(s.End())
	s.ReleaseMemory()
	for _, i := range testseed.New().Perm(len(places)) {
		got, err := r.Read(places[i])
		if err != nil || !bytes.Equal(got, body(i)) || s.stats.diskReads.Load() > 0 {
			t.Fatalf("message %d after %d reads of the disk: %v", i, s.stats.diskReads.Load(), err)
		}
	}
	r.Done()
	if r.Keep(places[0]) || r.Keep(places[1]) || s.transient.resident.Load() > chunkSize {
		t.Error("the messages have stayed in memory")
	}
}

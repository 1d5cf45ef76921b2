package standby

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/plumbing/seqset"
)

func packed(numbers ...uint64) []byte {
	var set seqset.Set
	for _, n := range numbers {
		set.Add(n)
	}
	return set.Pack()
}

// blockOf describes a block with the given messages of a queue.
func blockOf(numbers ...uint64) []block {
	var b block
	b.Seqs[archive.RankMessage] = packed(numbers...)
	return []block{b}
}

// After a retry, an entry leaves its piece and arrives again in a later piece.
func TestSettle_KeepsAnEntryThatHasArrivedAgain(t *testing.T) {
	s := newState()
	for i, c := range []change{
		{Blocks: blockOf(1, 2, 200)},
		{Blocks: blockOf(3)},
		{Gone: packed(2, 3), Blocks: blockOf(2, 4)},
		{Gone: packed(1, 4)},
	} {
		if err := s.apply(&index{Changes: []change{c}}, strconv.Itoa(i), 0); err != nil {
			t.Fatal(err)
		}
	}
	s.settle()
	var got []string
	for _, p := range s.copies[""].pieces {
		got = append(got, fmt.Sprint(p.path, slices.Collect(p.live[archive.RankMessage].All())))
	}
	if want := []string{"0[200]", "2[2]"}; !slices.Equal(got, want) {
		t.Errorf("the files have the entries %v, want %v", got, want)
	}
}

func TestRoom_LeavesAWayOutOfAFullVolume(t *testing.T) {
	const mb = 1 << 20
	s := &state{Point: Point{Messages: 1000}, files: 9, filesBytes: 40 * mb}
	if s.foldIsDue(30*mb, 100*mb) || !s.foldIsDue(30*mb, 55*mb) {
		t.Error("a point with little garbage must be folded only while the volume still has room for that")
	}
	for _, c := range []struct {
		messages, free int64
		isStored       bool
	}{{1001, 3 * mb, true}, {1001, mb, false}, {10, mb, true}} {
		r := &round{before: s, index: index{Point: Point{Messages: c.messages}}}
		if err := r.checkReserve(c.free); (err == nil) != c.isStored {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// BenchmarkStart starts a standby with the points of a whole day, in each of which 40 streams or queues have changed.
func BenchmarkStart(b *testing.B) {
	for name, changeOf := range map[string]func(round uint64) change{
		"streams": func(round uint64) change {
			stored := frame{Offset: 40_000, Size: 1500, Sum: uint32(round * 2654435761)}
			return change{
				facts: facts{
					Source: archive.Source{Stream: true}, TailSum: fmt.Sprintf("%064x", round),
					Mark: archive.StreamMark{First: round - 1, Next: round, Time: time.Now().UnixMilli()},
				},
				Blocks: []block{{frame: stored, Plain: 1600, Messages: 1, First: round - 1, Next: round}},
				Tail:   []block{{frame: stored, Plain: 4}},
			}
		},
		"queues": func(round uint64) change { return change{Gone: packed(round - 1), Blocks: blockOf(2*round-1, 2*round)} },
	} {
		b.Run(name, func(b *testing.B) {
			dir := writeDay(b, changeOf)
			before := processorTime(b)
			for b.Loop() {
				f, err := Start(Options{Dir: dir, Log: slog.New(slog.DiscardHandler)})
				if err != nil || f.state.Number != pointsOfADay {
					b.Fatal(err)
				}
				_ = f.Close()
			}
			b.ReportMetric((processorTime(b)-before).Seconds()/float64(b.N), "cpu-s/op")
		})
	}
}

const pointsOfADay = uint64(DefaultKeep / DefaultInterval)

// writeDay writes the indexes of a day's points, which is all that a start reads.
func writeDay(b *testing.B, changeOf func(round uint64) change) (dir string) {
	dir = b.TempDir()
	for round := uint64(1); round <= pointsOfADay; round++ {
		x := &index{Point: Point{Number: round, Began: time.Now(), Time: time.Now(), Complete: true}}
		for i := range 40 {
			c := changeOf(round)
			c.Key, c.Run = strconv.Itoa(i), "T6BXWJ5FQ4DRZ2MKH7NVCL3YAE"
			c.Source.Vhost, c.Source.Name, c.Source.Messages = "production", "events."+c.Key, int64(round)
			x.Changes = append(x.Changes, c)
		}
		w := &fileWriter{dir: dir}
		err := w.commit(x, storedFile{number: round, isFull: round == 1}.name())
		w.close()
		if err != nil {
			b.Fatal(err)
		}
	}
	return dir
}

func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		b.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

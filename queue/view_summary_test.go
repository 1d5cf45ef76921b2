package queue

import (
	"math/rand/v2"
	"strconv"
	"testing"

	"amqpd/internal/policy"
	"amqpd/store"
)

// exactly is a ProbingFilter for the messages whose header is one byte. Each property hashes differently.
type exactly struct {
	letter   byte
	property int
	tests    *int
}

func (f exactly) Key() string      { return f.Property() + string(f.letter) }
func (f exactly) Probe() Probe     { return f }
func (f exactly) Property() string { return strconv.Itoa(f.property) }
func (f exactly) Wanted() []uint64 { return []uint64{f.Hash([]byte{f.letter})} }

func (f exactly) Hash(header []byte) uint64 {
	return rand.NewPCG(uint64(f.property), uint64(header[0])).Uint64()
}

func (f exactly) Matches(header []byte, now int64) bool {
	if now == 0 { // in a scan
		*f.tests++
	}
	return header[0] == f.letter
}

func (r *viewRun) cancelAll() {
	for _, c := range r.consumers {
		r.q.Cancel(r.now, c, &r.fx)
	}
	r.consumers = nil
	r.perform()
}

func TestSummary_SavesScansUntilTheBacklogIsGone(t *testing.T) {
	const backlog = 4 * blockEntries
	r := newViewRun(t, 1, policy.Classic, func(*policy.Settings) {})
	for range backlog {
		r.publish(0, Message{TTL: -1})
	}
	for reply := byte(1); reply < 10; reply++ {
		tests := 0
		r.publish(reply, Message{TTL: -1})
		c := r.subscribe(&Consumer{NoAck: true, Filter: exactly{letter: reply, tests: &tests}})
		for more := true; more; {
			more = r.work()
		}
		if len(r.got[c]) != 1 || reply > 1 && tests > 2 {
			t.Errorf("reply %d: got %d after %d tests", reply, len(r.got[c]), tests)
		}
		r.cancelAll()
	}
	r.subscribe(&Consumer{NoAck: true})
	if r.q.summary != nil {
		t.Error("an empty queue keeps its summary")
	}
}

func TestSummary_HidesNoMessage(t *testing.T) {
	for seed := range uint64(8) {
		r := newViewRun(t, seed, []policy.Kind{policy.Classic, policy.Quorum}[seed%2], func(*policy.Settings) {})
		for range 80 {
			for range 3 {
				for range r.IntN(20) {
					r.publish(0, Message{TTL: -1})
				}
				r.publish(byte(1+r.IntN(60)), Message{TTL: -1})
				r.subscribe(&Consumer{Filter: exactly{byte(1 + r.IntN(60)), r.IntN(20) / 19, new(int)}})
				r.work()
			}
			r.finishWork()
			r.cancelAll()
			for _, d := range r.held {
				how := []Settlement{Ack, Requeue}[r.IntN(2)]
				r.q.SettleAll(r.now, []Held{{Consumer: d.Consumer, Ranges: []store.Range{{From: d.Seq, To: d.Seq}}}}, how, &r.fx)
			}
			r.held = nil
		}
		if r.q.summary == nil || r.q.summary.end == 0 {
			t.Errorf("seed %d has used no summary", seed)
		}
	}
}

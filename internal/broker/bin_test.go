package broker

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/broker/stats/diskuse"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/policy"
)

const day = 24 * time.Hour

// binUser returns a user of a broker's bin. Only guest is an administrator.
func binUser(b *Broker, name string) BinUser {
	who := Actor{User: name, Via: "http"}
	return BinUser{Who: who, Administrator: name == "guest", Agent: func(vhost string) (*Agent, error) { return b.As(who, vhost) }}
}

// fillQueue publishes the bodies "0", "1" and so on to a queue, and waits for their confirms.
func fillQueue(k *client, queue string, n int, p *amqp.PropertyList) (bodies []string) {
	k.t.Helper()
	var frames []byte
	for i := range n {
		bodies = append(bodies, fmt.Sprint(i))
		frames = append(frames, publishing(1, "", queue, false, p, bodies[i])...)
	}
	k.write(frames)
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: queue, Passive: true})
	return bodies
}

// takeAll consumes a queue, and returns the bodies with the number of those that were flagged as redelivered.
func takeAll(t *testing.T, b *Broker, vhost, queue string) (bodies []string, flagged int) {
	t.Helper()
	a, err := b.As(Actor{Operator: true}, vhost)
	if err != nil {
		t.Fatal(err)
	}
	for {
		list, err := a.GetMessages(queue, 1000, 100, SettleAck)
		if err != nil {
			t.Fatal(err)
		}
		if len(list) == 0 {
			return bodies, flagged
		}
		for _, m := range list {
			bodies, flagged = append(bodies, string(m.Body)), flagged+oneIf(m.Redelivered)
		}
	}
}

func wantBodies(t *testing.T, b *Broker, queue string, want []string, wantFlagged int) {
	t.Helper()
	got, flagged := takeAll(t, b, "/", queue)
	if !slices.Equal(got, want) || flagged != wantFlagged {
		t.Fatalf("%s has %d messages, of which %d are flagged: %.60q; want %d and %d", queue, len(got), flagged, fmt.Sprint(got), len(want), wantFlagged)
	}
}

// onlyRemoval waits until the bin has one removal, with a reason and a number of messages.
func onlyRemoval(t *testing.T, b *Broker, reason api.RemovalReason, messages int) api.Removal {
	t.Helper()
	var list []api.Removal
	defer func() {
		if t.Failed() {
			t.Logf("the bin has %+v", list)
		}
	}()
	eventually(t, "the bin has the removal", func() bool {
		list, _ = b.Removals(binUser(b, "guest"), BinScope{}, "")
		return len(list) == 1 && list[0].Reason == reason && list[0].Messages == int64(messages)
	})
	return list[0]
}

func undoAll(t *testing.T, b *Broker, r api.Removal, to string) api.Undone {
	t.Helper()
	done, err := b.Undo(t.Context(), binUser(b, "guest"), r.ID, UndoRequest{To: to, Access: true})
	if err != nil || done.Returned != r.Messages || len(done.Problems) > 0 {
		t.Fatalf("the undo of %d messages: %+v, %v", r.Messages, done, err)
	}
	return done
}

// wantEmptyBin waits until brokers whose queues are empty hold nothing any more.
func wantEmptyBin(t *testing.T, nodes ...*Broker) {
	t.Helper()
	for _, b := range nodes {
		eventually(t, "the bin is empty, and all references are released", func() bool {
			return b.BinStats().Removals == 0 && b.store.Stats().References == 0
		})
		if err := b.Verify(); err != nil {
			t.Fatal(err)
		}
	}
}

// withoutRoom returns options whose disk limit is nearly the whole volume of a directory.
func withoutRoom(dir string) Options {
	volume := diskuse.MeasureVolume(dir)
	return Options{BinTime: day, DiskLeft: uint64(volume.Used+volume.Free) - 1<<20}
}

func restarted(t *testing.T, b *Broker) *Broker {
	t.Helper()
	stop(t, b)
	return open(t, Options{DataDir: b.initial.DataDir, BinTime: b.initial.BinTime})
}

func TestBin_PurgeIsUndoneOnce(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	const n = 10_000 // several steps
	bodies := fillQueue(k, "q", n, persistent)
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"}) // an empty queue makes no removal
	newer := fillQueue(k, "q", 1, persistent)
	k.bye()
	b = restarted(t, b)
	r := onlyRemoval(t, b, api.Purged, n)
	if r.Vhost != "/" || r.Queue != "q" || r.User != "guest" || r.Incomplete || r.Until.Sub(r.At) != day {
		t.Errorf("the removal is %+v", r)
	}
	undoAll(t, b, r, "")
	if _, err := b.Undo(t.Context(), binUser(b, "guest"), r.ID, UndoRequest{}); err == nil {
		t.Error("a second undo has found the removal")
	}
	wantBodies(t, b, "q", append(newer, bodies...), 0)
	wantEmptyBin(t, b)
	wantEmptyBin(t, restarted(t, b))
}

func TestBin_DeletedQueueReturnsWithArgumentsAndBindings(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	arguments := amqp.Table{{Key: "x-max-length", Value: amqp.Long(50_000)}}
	k.durable(1, "q", arguments)
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "short", Type: "fanout", Durable: true, AutoDelete: true})
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "gone", Type: "fanout", Durable: true})
	for _, x := range []string{"amq.topic", "short", "gone"} {
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: x, RoutingKey: "k"})
	}
	const n = 10_000
	bodies := fillQueue(k, "q", n, persistent)
	k.get(1, "q", false)
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "q"})
	call[amqp.ExchangeDeleteOk](k, 1, &amqp.ExchangeDelete{Exchange: "gone"})
	k.bye()
	b = restarted(t, b) // possibly before the last step
	var list []api.Removal
	eventually(t, "the bin has the exchange, and the queue with all its messages", func() bool {
		list = seenBy(b, binUser(b, "guest"), "")
		slices.SortFunc(list, func(a, b api.Removal) int { return int(b.Messages - a.Messages) })
		return len(list) == 2 && list[0].Messages == n
	})
	done := undoAll(t, b, list[0], "")
	view := b.state.View()
	q, _ := view.Queue("/", "q")
	var sources []string
	for binding := range view.BindingsTo("/", "queue", "q") {
		sources = append(sources, binding.Source)
	}
	sources = slices.DeleteFunc(sources, func(name string) bool { return name == "" })
	if !q.Durable || q.Arguments.Canonical() != arguments.Canonical() || fmt.Sprint(sources) != "[amq.topic short]" || len(done.Skipped) != 1 {
		t.Errorf("the queue is %+v, with bindings from %q, after %+v", q, sources, done)
	}
	undoChange(t, b, list[1].ID, false)
	if done := undoChange(t, b, list[0].ID, false); done.Declared != 1 {
		t.Errorf("the skipped binding has not stayed in the bin: %+v", done)
	}
	wantBodies(t, b, "q", bodies, 1)
	wantEmptyBin(t, b)
}

func TestBin_LeavesOutWhatBelongsToOneClient(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	for _, declare := range []*amqp.QueueDeclare{{Queue: "exclusive", Exclusive: true}, {Queue: "auto", AutoDelete: true}, {Queue: "empty"}} {
		call[amqp.QueueDeclareOk](k, 1, declare)
	}
	fillQueue(k, "exclusive", 1, persistent)
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "exclusive"})
	fillQueue(k, "exclusive", 1, persistent)
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "exclusive"})
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "empty"})
	fillQueue(k, "auto", 1, persistent)
	k.consume(1, "auto", false)
	k.deliver(1)
	k.bye()
	eventually(t, "the auto-delete queue ends", func() bool { return b.vhost("/").queue("auto") == nil })
	wantEmptyBin(t, b)
}

func TestBin_DurableQueueThatEndsByItself(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	for _, name := range []string{"empty", "q"} {
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: name, Durable: true, AutoDelete: true})
	}
	bodies := fillQueue(k, "q", 1, persistent)
	k.consume(1, "empty", false)
	k.consume(1, "q", false)
	k.deliver(1)
	k.bye()
	eventually(t, "both queues end", func() bool { return b.vhost("/").queue("empty") == nil && b.vhost("/").queue("q") == nil })
	undoAll(t, b, onlyRemoval(t, b, api.Deleted, 1), "")

	putPolicy(t, b, "^q$", policy.Definition{"expires": int64(1)})
	onlyRemoval(t, b, api.Deleted, 1)
	b = restarted(t, b)
	put(t, b, meta.DeletePolicy{Vhost: "/", Name: "^q$"})
	undoAll(t, b, onlyRemoval(t, b, api.Deleted, 1), "")
	wantBodies(t, b, "q", bodies, 1)
	wantEmptyBin(t, b)
}

func TestBin_MessagesBeyondTheDeliveryLimit(t *testing.T) {
	t.Parallel()
	quorum := amqp.Table{{Key: "x-queue-type", Value: amqp.LongStr("quorum")}}
	retrying := amqp.Table{{Key: "x-delayed-retry-min", Value: amqp.Long(1)}}
	for _, arguments := range []amqp.Table{quorum, retrying} {
		b := open(t, Options{BinTime: day})
		k := dial(t, b).guest()
		k.durable(1, "q", arguments.With("x-delivery-limit", amqp.Long(0)))
		bodies := fillQueue(k, "q", 3, persistent)
		k.consume(1, "q", false)
		for range bodies {
			k.deliver(1)
		}
		k.bye()
		onlyRemoval(t, b, api.History, 3)
		b = restarted(t, b)
		undoAll(t, b, onlyRemoval(t, b, api.History, 3), "")
		wantBodies(t, b, "q", bodies, 3)
		wantEmptyBin(t, b)
	}
}

func TestBin_DeadLettersInACycle(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("")}, {Key: "x-message-ttl", Value: amqp.Long(0)}})
	bodies := fillQueue(k, "q", 3, persistent)
	undoAll(t, b, onlyRemoval(t, b, api.History, 3), "rescued")
	wantBodies(t, b, "rescued", bodies, 0)
	wantEmptyBin(t, b)
}

func TestBin_TransientMessagesLastUntilAMemoryAlarm(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	bodies := append(fillQueue(k, "q", 3, nil), fillQueue(k, "q", 2, persistent)...)
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
	undoAll(t, b, onlyRemoval(t, b, api.Purged, 5), "")
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
	b.SetAlarm(AlarmMemory, true)
	r := onlyRemoval(t, b, api.Purged, 2)
	b.SetAlarm(AlarmMemory, false)
	undoAll(t, b, r, "")
	wantBodies(t, b, "q", bodies[3:], 0)
	wantEmptyBin(t, b)
	if got := b.BinStats().NotKept; got != 3 {
		t.Errorf("%d messages count as not kept", got)
	}
}

func TestBin_IsEmptiedByAnAlarmByItsTimeAndOnRequest(t *testing.T) {
	t.Parallel()
	for name, empty := range map[string]func(b *Broker, r api.Removal){
		"a disk alarm": func(b *Broker, _ api.Removal) { b.Tune(withoutRoom(b.initial.DataDir)) },
		"its time":     func(b *Broker, _ api.Removal) { b.Tune(Options{BinTime: time.Millisecond}) },
		"being off":    func(b *Broker, _ api.Removal) { b.Tune(Options{}) },
		"forgetting": func(b *Broker, r api.Removal) {
			if n, err := b.ForgetRemoval(binUser(b, "guest"), r.ID); n != r.Messages || err != nil {
				t.Errorf("forgot %d messages: %v", n, err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := open(t, Options{BinTime: day})
			k := dial(t, b).guest()
			k.durable(1, "q", nil)
			fillQueue(k, "q", 5000, persistent)
			call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
			k.bye()
			empty(b, onlyRemoval(t, b, api.Purged, 5000))
			wantEmptyBin(t, b)
			wantEmptyBin(t, restarted(t, b))
		})
	}
}

// An undo writes a second copy of each message, so it can itself make the disk short. That must not cost the messages that are
// still waiting in the bin. The bin gives way to an alarm, and to a shortage that lasts after the undo has ended.
func TestBin_KeepsTheRestOfARunningUndoWhenTheDiskGetsShort(t *testing.T) {
	t.Parallel()
	for name, empty := range map[string]func(b *Broker){
		"an alarm":           func(b *Broker) { b.SetAlarm(AlarmDisk, true) },
		"a lasting shortage": func(*Broker) { elapse(time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			const segment = 1 << 20
			fs := disk.NewMemoryFS()
			fs.Limit(roomyDisk)
			timed(t, Options{BinTime: day, SegmentSize: segment, FS: fs}, func(t *testing.T, b *Broker, k *client) {
				k.guest().durable(1, "q", fields("x-max-length", 100))
				fillQueue(k, "q", 100, persistent)
				call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
				r := onlyRemoval(t, b, api.Purged, 100)
				fillQueue(k, "q", 60, persistent) // the undo stops at the length limit
				done, err := b.Undo(t.Context(), binUser(b, "guest"), r.ID, UndoRequest{})
				if err != nil || done.Left != 60 {
					t.Fatalf("the undo: %+v, %v", done, err)
				}
				fs.Limit(fs.Used() + 4*segment)
				b.store.CheckSpace()
				elapse(5 * time.Second)
				if !b.store.Tight() || b.BinStats().Messages != 60 {
					t.Fatalf("the disk is short: %t; the bin has %+v", b.store.Tight(), b.BinStats())
				}
				empty(b)
				elapse(time.Second)
				if stats := b.BinStats(); stats.Removals != 0 || stats.NotKept != 60 {
					t.Errorf("in the end the bin has %+v", stats)
				}
			})
		})
	}
}

func TestBin_KeepsTheRestOfARunningUndoBeyondItsTime(t *testing.T) {
	t.Parallel()
	timed(t, Options{BinTime: time.Minute}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", fields("x-max-length", 10))
		fillQueue(k, "q", 10, persistent)
		call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
		r := onlyRemoval(t, b, api.Purged, 10)
		fillQueue(k, "q", 6, persistent) // the undo waits for room at the length limit
		elapse(time.Minute - time.Second)
		done, err := b.Undo(t.Context(), binUser(b, "guest"), r.ID, UndoRequest{})
		if err != nil || done.Left != 6 || b.BinStats().Messages != 6 {
			t.Fatalf("the undo: %+v, %v; the bin has %+v", done, err, b.BinStats())
		}
		elapse(time.Minute)
		if stats := b.BinStats(); stats.Removals != 0 {
			t.Errorf("in the end the bin has %+v", stats)
		}
	})
}

// Emptying the bin could not end that alarm.
func TestBin_StaysUnderADiskLimitBeyondTheVolume(t *testing.T) {
	t.Parallel()
	timed(t, Options{BinTime: day}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", nil)
		fillQueue(k, "q", 10, persistent)
		call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
		b.Tune(Options{BinTime: day, DiskLeft: 1 << 60})
		b.SetAlarm(AlarmDisk, true)
		elapse(time.Minute)
		onlyRemoval(t, b, api.Purged, 10)
	})
}

func TestBin_KeepsARemovalForItsWholeTime(t *testing.T) {
	t.Parallel()
	timed(t, Options{BinTime: time.Minute}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", nil)
		fillQueue(k, "q", 10, persistent)
		call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
		elapse(59 * time.Second)
		onlyRemoval(t, b, api.Purged, 10)
		elapse(3 * time.Second)
		wantEmptyBin(t, b)
	})
}

func TestBin_LoweredLimit(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	const n = 10_000
	bodies := fillQueue(k, "q", n, persistent)
	put(t, b, limitPolicy(10))
	r := onlyRemoval(t, b, api.History, n-10)
	later := fillQueue(k, "q", 1, persistent)
	put(t, b, limitPolicy(15))
	done, err := b.Undo(t.Context(), binUser(b, "guest"), r.ID, UndoRequest{})
	if err != nil || done.Returned != 5 || done.Left != n-14 || len(done.Problems) != 1 {
		t.Fatalf("an undo into a full queue: %+v, %v", done, err)
	}
	put(t, b, limitPolicy(n+1))
	undoAll(t, b, onlyRemoval(t, b, api.History, n-14), "")
	wantBodies(t, b, "q", slices.Concat(bodies[n-9:], later, bodies[:n-9]), 0)
	wantEmptyBin(t, b)
}

func TestBin_DeadLettersThatNoQueueTook(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("misspelt")}, {Key: "x-message-ttl", Value: amqp.Long(0)}})
	bodies := fillQueue(k, "q", 100, persistent)
	undoAll(t, b, onlyRemoval(t, b, api.History, 100), "")
	r := onlyRemoval(t, b, api.History, 100) // they have come back
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "misspelt", Type: "fanout", Durable: true})
	k.durable(1, "dead", nil)
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "dead", Exchange: "misspelt"})
	undoAll(t, b, r, "")
	call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
	if got, _ := takeAll(t, b, "/", "dead"); !slices.Equal(got, bodies) {
		t.Errorf("the dead-letter queue has %q", got)
	}
	wantEmptyBin(t, b)
}

// An argument can only be corrected by declaring the queue again, and the undo of dead letters has no definition to bring back.
func TestBin_DeadLettersReturnToACorrectedQueue(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("misspelt")}})
	fillQueue(k, "q", 1, persistent)
	k.get(1, "q", false)
	k.send(1, &amqp.BasicReject{DeliveryTag: 1})
	r := onlyRemoval(t, b, api.History, 1)
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "q"})
	k.durable(1, "q", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.fanout")}})
	if done := undoAll(t, b, r, ""); done.Shortfall() != "" {
		t.Errorf("the undo has failed: %s", done.Shortfall())
	}
}

// A consumer has had a rejected message, even if that was its first delivery.
func TestBin_RejectedMessageReturnsAsRedelivered(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("misspelt")}})
	bodies := fillQueue(k, "q", 1, persistent)
	k.get(1, "q", false)
	k.send(1, &amqp.BasicReject{DeliveryTag: 1})
	undoAll(t, b, onlyRemoval(t, b, api.History, 1), "")
	wantBodies(t, b, "q", bodies, 1)
}

func TestBin_DeadLettersKeepNoDeadlineInAnotherQueue(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", amqp.Table{{Key: "x-dead-letter-exchange", Value: amqp.LongStr("amq.direct")}, {Key: "x-message-ttl", Value: amqp.Long(0)}})
	bodies := fillQueue(k, "q", 3, persistent)
	undoAll(t, b, onlyRemoval(t, b, api.History, 3), "rescued")
	wantBodies(t, b, "rescued", bodies, 0)
	wantEmptyBin(t, b)
}

func TestBin_Discards(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	bodies := fillQueue(k, "q", 5000, persistent)
	a, _ := binUser(b, "guest").Agent("/")
	page, err := a.Browse(BrowseQuery{Queue: "q", Limit: 1})
	if err != nil {
		t.Fatal(err)
	}
	first := page.Messages[0].Seq // in a cluster, the numbers do not begin at 1
	if done, err := a.ActOnMessages("q", "delete", []uint64{first, first + 1, first + 99_999}); len(done) != 2 || err != nil {
		t.Fatalf("deleted %v: %v", done, err)
	}
	undoAll(t, b, onlyRemoval(t, b, api.Discarded, 2), "")
	if _, err := a.Transfer(TransferRequest{Queue: "q", Action: TransferDelete}); err != nil {
		t.Fatal(err)
	}
	undoAll(t, b, onlyRemoval(t, b, api.Discarded, 5000), "")
	wantBodies(t, b, "q", slices.Concat(bodies[2:], bodies[:2]), 0)
	wantEmptyBin(t, b)
}

func TestBin_DelayedExchange(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	arguments := amqp.Table{{Key: "x-delayed-type", Value: amqp.LongStr("fanout")}}
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: arguments})
	k.durable(1, "q", nil)
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "later"})
	k.publish(1, "later", "", &amqp.PropertyList{DeliveryMode: 2, Headers: amqp.Table{{Key: "x-delay", Value: amqp.Long(day.Milliseconds())}}}, "waits")
	call[amqp.ExchangeDeleteOk](k, 1, &amqp.ExchangeDelete{Exchange: "later"})
	r := onlyRemoval(t, b, api.Deleted, 1)
	if done := undoAll(t, b, r, ""); r.Kind != api.RemovedExchange || done.Declared != 2 || done.Expired != 0 {
		t.Errorf("%+v is undone as %+v", r, done)
	}
	if _, waiting := b.vhost("/").delayedExchange("later").queue().here().extent(); waiting != 1 {
		t.Errorf("%d messages wait in the exchange", waiting)
	}
	wantBodies(t, b, "q", nil, 0)
}

func TestBin_DueMessagesThatNoQueueTook(t *testing.T) {
	t.Parallel()
	timed(t, Options{BinTime: day}, func(t *testing.T, b *Broker, k *client) {
		arguments := fields("x-delayed-type", "fanout")
		call[amqp.ExchangeDeclareOk](k.guest(), 1, &amqp.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: arguments})
		k.publish(1, "later", "", persistentWith("x-delay", "1000"), "due")
		elapse(2 * time.Second)
		done, err := b.Undo(t.Context(), binUser(b, "guest"), onlyRemoval(t, b, api.History, 1).ID, UndoRequest{})
		if err != nil || done.Left != 1 {
			t.Errorf("the undo without a route: %+v, %v", done, err)
		}
		k.durable(1, "q", nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "later"})
		undoAll(t, b, onlyRemoval(t, b, api.History, 1), "")
		elapse(time.Second)
		wantBodies(t, b, "q", []string{"due"}, 0)
		wantEmptyBin(t, b)
	})
}

// An operator who only wants to look at the messages first must lose neither those nor the queue's definition.
func TestBin_AnotherQueueEndsDeadlinesAndLeavesTheDefinitions(t *testing.T) {
	t.Parallel()
	timed(t, Options{BinTime: day}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", fields("x-message-ttl", 1000))
		bodies := fillQueue(k, "q", 3, persistent)
		call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "q"})
		elapse(2 * time.Second)
		undoAll(t, b, onlyRemoval(t, b, api.Deleted, 3), "look")
		elapse(2 * time.Second)
		wantBodies(t, b, "look", bodies, 0)
		if done := undoAll(t, b, onlyRemoval(t, b, api.Deleted, 0), ""); done.Declared != 1 {
			t.Errorf("the second undo: %+v", done)
		}
		wantEmptyBin(t, b)
	})
}

// The bin has the only copy of a message, so an undo must not hand it to a queue that would drop it at once.
func TestBin_UndoLeavesWhatItsQueueWouldDropAsExpired(t *testing.T) {
	t.Parallel()
	timed(t, Options{BinTime: day}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", nil)
		shortLived := &amqp.PropertyList{DeliveryMode: 2, Expiration: "1000"}
		var expired, fresh []string
		for _, n := range []int{3000, 1, 700} { // whole blocks, and parts of blocks
			expired = append(expired, fillQueue(k, "q", n, shortLived)...)
			fresh = append(fresh, fillQueue(k, "q", n, persistent)...)
		}
		expired = append(expired, fillQueue(k, "q", 2, shortLived)...)
		call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "q"})
		elapse(2 * time.Second)
		r := onlyRemoval(t, b, api.Deleted, len(expired)+len(fresh))
		for _, returned := range []int{len(fresh), 0} {
			done, err := b.Undo(t.Context(), binUser(b, "guest"), r.ID, UndoRequest{})
			if err != nil || done.Returned != int64(returned) || done.Left != int64(len(expired)) || !strings.Contains(done.Shortfall(), "TTL") {
				t.Fatalf("the undo: %+v, %v", done, err)
			}
		}
		wantBodies(t, b, "q", fresh, 0)
		undoAll(t, b, onlyRemoval(t, b, api.Deleted, len(expired)), "look")
		elapse(2 * time.Second) // the property expiration does not start again
		wantBodies(t, b, "look", expired, 0)
		wantEmptyBin(t, b)
	})
}

// The messages of a virtual host cannot go to another queue, so the undo must name a way that works.
func TestBin_ExpiredMessagesOfAVhostLeaveAsDeadLetters(t *testing.T) {
	t.Parallel()
	timed(t, Options{BinTime: day}, func(t *testing.T, b *Broker, k *client) {
		k.guest().durable(1, "q", amqp.Table{{Key: "x-message-ttl", Value: amqp.Long(1000)}})
		k.durable(1, "dead", nil)
		bodies := fillQueue(k, "q", 3, persistent)
		k.bye()
		put(t, b, meta.DeleteVhost{Name: "/"})
		elapse(2 * time.Second)
		r := onlyRemoval(t, b, api.Deleted, 3)
		done, err := b.Undo(t.Context(), binUser(b, "guest"), r.ID, UndoRequest{})
		if advice := done.Shortfall(); err != nil || !strings.Contains(advice, "dead-letter exchange") || strings.Contains(advice, "another queue") {
			t.Fatalf("the undo: %+v, %v", done, err)
		}
		putPolicy(t, b, "^q$", policy.Definition{"dead-letter-exchange": "", "dead-letter-routing-key": "dead"})
		undoAll(t, b, r, "")
		elapse(time.Second)
		wantBodies(t, b, "dead", bodies, 0)
	})
}

func TestBin_VhostWhoseNameHasGoneToAnotherTeam(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"/", "former"} {
		b := open(t, Options{BinTime: day})
		k := dial(t, b).guest()
		put(t, b, limitPolicy(5))
		k.durable(1, "q.old", nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q.old", Exchange: "amq.fanout"})
		old := fillQueue(k, "q.old", 5, persistent)
		k.bye()
		put(t, b, meta.DeleteVhost{Name: "/"})
		put(t, b, meta.PutVhost{Vhost: meta.Vhost{Name: "/"}})
		put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "/", Configure: ".*", Write: ".*", Read: ".*"}})
		k = dial(t, b).guest()
		k.durable(1, "q", nil)
		theirs := fillQueue(k, "q", 10, persistent)
		done, err := b.Undo(t.Context(), binUser(b, "guest"), onlyRemoval(t, b, api.Deleted, 5).ID, UndoRequest{Vhost: name, Access: true})
		_, hasPolicy := b.state.View().Policy(name, "limit")
		if err != nil || hasPolicy != (name == "former") || len(done.Skipped) != oneIf(!hasPolicy) {
			t.Fatalf("the undo as %q: %+v, %v; policy %t", name, done, err, hasPolicy)
		}
		if got, _ := takeAll(t, b, name, "q.old"); !slices.Equal(got, old) {
			t.Errorf("the old queue in %q has %q", name, got)
		}
		wantBodies(t, b, "q", theirs, 0)
	}
}

func TestBin_VhostReturnsWithWhatANodeHadThatWasAway(t *testing.T) {
	t.Parallel()
	w := &testCluster{binTime: day}
	nodes := w.settle(t, 3)
	k := dial(t, nodes[2]).guest()
	k.durable(1, "q", nil)
	bodies := fillQueue(k, "q", 10, persistent)
	k.bye()
	stop(t, nodes[2])
	put(t, nodes[0], meta.DeleteVhost{Name: "/"})
	r := onlyRemoval(t, nodes[0], api.Deleted, 0)
	nodes[2] = w.open(t, nodes[2].NodeName(), nodes[2].initial.DataDir)
	eventually(t, "the node has found its messages", func() bool {
		list, _ := nodes[0].Removals(binUser(nodes[0], "guest"), BinScope{}, "")
		return len(list) == 2
	})
	r.Messages = 10
	undoAll(t, nodes[0], r, "")
	wantBodies(t, nodes[2], "q", bodies, 10)
	wantEmptyBin(t, nodes...)
}

func TestBin_UndoOfAVhostGoesOnWhenANodeIsBack(t *testing.T) {
	t.Parallel()
	w := &testCluster{binTime: day}
	nodes := w.settle(t, 3)
	k := dial(t, nodes[2]).guest()
	k.durable(1, "q", nil)
	bodies := fillQueue(k, "q", 10, persistent)
	k.bye()
	stop(t, nodes[2])
	put(t, nodes[0], meta.DeleteVhost{Name: "/"})
	r := onlyRemoval(t, nodes[0], api.Deleted, 0)
	done, err := nodes[0].Undo(t.Context(), binUser(nodes[0], "guest"), r.ID, UndoRequest{})
	if err != nil || len(done.Problems) != 1 {
		t.Fatalf("while the node is away: %+v, %v", done, err)
	}
	nodes[2] = w.open(t, nodes[2].NodeName(), nodes[2].initial.DataDir)
	eventually(t, "the bin has the virtual host, and the node's messages", func() bool {
		list, _ := nodes[0].Removals(binUser(nodes[0], "guest"), BinScope{}, "")
		return len(list) == 2
	})
	r.Messages = 10
	undoAll(t, nodes[0], r, "")
	wantBodies(t, nodes[0], "q", bodies, 10) // the first undo has declared the queue there
	wantEmptyBin(t, nodes...)
}

func TestBin_VhostReturnsWithWhatApplyOwns(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		to              string
		exists, isOwned bool
	}{
		"under its name":     {to: "shop", isOwned: true},
		"under another name": {to: "other"},
		"into a new one":     {to: "shop", exists: true},
	} {
		b := open(t, Options{BinTime: day})
		owned := meta.Parameter{Vhost: "shop", Component: meta.ComponentChecked, Name: meta.AppliedPrefix + "git", Value: []byte("{}")}
		put(t, b, meta.PutVhost{Vhost: meta.Vhost{Name: "shop"}})
		put(t, b, meta.PutParameter{Parameter: owned})
		put(t, b, meta.DeleteVhost{Name: "shop"})
		r := onlyRemoval(t, b, api.Deleted, 0)
		if c.exists {
			put(t, b, meta.PutVhost{Vhost: meta.Vhost{Name: "shop"}})
		}
		_, err := b.Undo(t.Context(), binUser(b, "guest"), r.ID, UndoRequest{Vhost: c.to})
		_, isOwned := b.state.View().Parameter(c.to, owned.Component, owned.Name)
		if err != nil || isOwned != c.isOwned {
			t.Errorf("%s: owned %t, %v", name, isOwned, err)
		}
	}
}

func TestBin_WhatARestoreHasPurgedReturnsAsRedelivered(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	bodies := fillQueue(k, "q", 10, persistent)
	put(t, b, meta.RecordRestoring(true))
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
	put(t, b, meta.RecordRestoring(false))
	undoAll(t, b, onlyRemoval(t, b, api.Purged, 10), "")
	wantBodies(t, b, "q", bodies, 10)
}

// addTeam creates a virtual host if necessary, and a user with permissions there.
func addTeam(t *testing.T, b *Broker, p meta.Permission) {
	t.Helper()
	put(t, b, meta.PutVhost{Vhost: meta.Vhost{Name: p.Vhost}})
	put(t, b, meta.PutUser{User: meta.User{Name: p.User}})
	put(t, b, meta.PutPermission{Permission: p})
}

func TestBin_FollowsPresentPermissions(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	addTeam(t, b, meta.Permission{User: "guest2", Vhost: "team", Configure: ".*", Write: ".*", Read: "^q$"})
	put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "team", Configure: ".*", Write: ".*", Read: ".*"}})
	k := dial(t, b).login("guest", "guest", "team")
	k.channel(1)
	k.durable(1, "q", nil)
	call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "amq.direct"})
	fillQueue(k, "q", 3, persistent)
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "q"})
	k.bye()
	r := onlyRemoval(t, b, api.Deleted, 3)
	eventually(t, "the clock has moved", func() bool { return wallTime(b.clock()).After(r.At) })
	check := func(what string, sees bool, code uint16) {
		t.Helper()
		u := binUser(b, "guest2")
		list, _ := b.Removals(u, BinScope{}, "")
		_, err := b.Undo(t.Context(), u, r.ID, UndoRequest{})
		refusal, _ := err.(*amqp.Error)
		if (len(list) > 0) != sees || refusal == nil || refusal.Code != code {
			t.Errorf("%s: the user sees %+v, and the undo returns %v", what, list, err)
		}
	}
	for _, row := range []struct {
		configure, write, read string
		sees                   bool
		code                   uint16
	}{
		{"", ".*", "^q$", true, 403}, {".*", "", "^q$", true, 403},
		{".*", ".*", "^q$", true, 403}, // the binding needs the right to read its exchange
		{".*", ".*", "^other$", false, 404},
		{".*", ".*", ".*", false, 404}, // this read permission is younger than the removal
	} {
		addTeam(t, b, meta.Permission{User: "guest2", Vhost: "team", Configure: row.configure, Write: row.write, Read: row.read})
		check(fmt.Sprint(row), row.sees, row.code)
	}
	put(t, b, meta.DeleteVhost{Name: "team"})
	addTeam(t, b, meta.Permission{User: "guest2", Vhost: "team", Configure: ".*", Write: ".*", Read: ".*"})
	check("another team has the name", false, 404)
	b = restarted(t, b)
	check("after a restart", false, 404)
	list, _ := b.Removals(binUser(b, "guest"), BinScope{}, "")
	if len(list) != 2 || !list[0].VhostReplaced || !list[1].VhostReplaced {
		t.Errorf("the administrator sees %+v", list)
	}
}

func TestBin_VhostReturnsFromAllNodes(t *testing.T) {
	t.Parallel()
	nodes := (&testCluster{binTime: day}).settle(t, 3)
	put(t, nodes[0], limitPolicy(100))
	var bodies []string
	for i, b := range nodes[:2] {
		k := dial(t, b).guest()
		name := []string{"q", "other"}[i]
		k.durable(1, name, nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.fanout"})
		bodies = fillQueue(k, name, 50, persistent)
		k.bye()
	}
	put(t, nodes[2], meta.DeleteVhost{Name: "/"})
	r := onlyRemoval(t, nodes[2], api.Deleted, 100)
	done, err := nodes[2].Undo(t.Context(), binUser(nodes[2], "guest"), r.ID, UndoRequest{Access: true})
	view := nodes[2].state.View()
	_, hasPolicy := view.Policy("/", "limit")
	_, isGranted := view.Permission("guest", "/")
	if r.Kind != api.RemovedVhost || len(r.Nodes) != 3 || !hasPolicy || !isGranted || err != nil || done.Returned != 100 || done.Declared != 7 {
		t.Errorf("%+v is undone as %+v; policy %t, permission %t", r, done, hasPolicy, isGranted)
	}
	wantBodies(t, nodes[0], "q", bodies, 0)
	wantBodies(t, nodes[1], "other", bodies, 0)
	wantEmptyBin(t, nodes...)
}

func TestBin_UndoFindsTheNewLeader(t *testing.T) {
	t.Parallel()
	nodes := (&testCluster{binTime: day}).settle(t, 3)
	mirrorAll(t, nodes[0])
	first, second := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	first.durable(1, "q", nil)
	bodies := fillQueue(first, "q", 5000, persistent)
	call[amqp.QueueDeleteOk](second, 1, &amqp.QueueDelete{Queue: "q"})
	second.durable(1, "q", nil)
	undoAll(t, nodes[2], onlyRemoval(t, nodes[2], api.Deleted, 5000), "")
	wantBodies(t, nodes[1], "q", bodies, 0)
	wantEmptyBin(t, nodes...)
}

func TestBin_KeepsWhatAQueueHadOnANodeThatWasAway(t *testing.T) {
	t.Parallel()
	w := &testCluster{binTime: day}
	nodes := w.settle(t, 3)
	k := dial(t, nodes[2]).guest()
	k.durable(1, "q", nil)
	bodies := fillQueue(k, "q", 10, persistent)
	k.bye()
	stop(t, nodes[2])
	q, _ := nodes[0].state.View().Queue("/", "q")
	put(t, nodes[0], meta.DeleteQueue{Vhost: "/", Name: "q", ID: q.ID})
	nodes[2] = w.open(t, nodes[2].NodeName(), nodes[2].initial.DataDir)
	r := onlyRemoval(t, nodes[0], api.Undefined, 10)
	if _, err := nodes[0].Undo(t.Context(), binUser(nodes[0], "guest"), r.ID, UndoRequest{}); err == nil {
		t.Error("messages without a name are undone without a queue")
	}
	undoAll(t, nodes[0], r, "found")
	wantBodies(t, nodes[0], "found", bodies, 10)
	wantEmptyBin(t, nodes...)
}

func TestBin_IsOnDuringAHeldUpgrade(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	b.node.StartAlone(true)
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	fillQueue(k, "q", 1, persistent)
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
	onlyRemoval(t, b, api.Purged, 1)
}

// What happens to a message after its arrival is in notes, which the bin does not keep. Its entry must carry that state.
func TestBin_KeepsDueTimesKeysAndDecisions(t *testing.T) {
	t.Parallel()
	for _, remove := range []func(*client){
		func(k *client) { call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"}) },
		func(k *client) { call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "q"}) },
	} {
		timed(t, Options{BinTime: day}, func(t *testing.T, b *Broker, k *client) {
			k.guest().durable(1, "q", fields("x-prepared-messages", true, "x-message-deduplication", true, "x-delayed-delivery", true))
			k.confirms(1)
			k.publish(1, "", "q", withHeaders("x-prepare", "a"), "undecided")
			k.publish(1, "", "q", withHeaders("x-prepare", "b"), "committed")
			k.publish(1, "", "q", withHeaders("x-commit", "b"), "")
			k.publish(1, "", "q", withHeaders("x-deduplication-header", "c"), "keyed")
			k.publish(1, "", "q", withHeaders("x-delay", "30000"), "delayed")
			k.awaitConfirms(1, 5)
			remove(k)
			elapse(20 * time.Second)
			list, _ := b.Removals(binUser(b, "guest"), BinScope{}, "")
			undoAll(t, b, list[0], "")
			k.publish(1, "", "q", withHeaders("x-deduplication-header", "c"), "a duplicate")
			k.awaitConfirms(1, 6)
			k.wantGets("q", "committed", "keyed")
			elapse(11 * time.Second)
			k.publish(1, "", "q", withHeaders("x-commit", "a"), "")
			k.awaitConfirms(1, 7)
			k.wantGets("q", "undecided", "delayed")
		})
	}
}

// A queue that owes dead letters is retired instead of deleted, and purges its other messages.
func TestBin_QueueThatIsRetired(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "source", lettersToWork.With("x-queue-type", amqp.LongStr("quorum")).
		With("x-dead-letter-strategy", amqp.LongStr("at-least-once")).With("x-overflow", amqp.LongStr("reject-publish")))
	die(k, 100, 3) // they wait for the queue work
	bodies := fillQueue(k, "source", 5, persistent)
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "source"})
	undoAll(t, b, onlyRemoval(t, b, api.Deleted, 8), "")
	got, _ := takeAll(t, b, "/", "source")
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(append(bodies, "100", "101", "102")))) {
		t.Errorf("the queue has %q", got)
	}
	wantEmptyBin(t, b)
}

func TestBin_UndoLeavesDuplicates(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", fields("x-message-deduplication", true, "x-cache-ttl", 3_600_000))
	pay := func(keys ...string) {
		for _, key := range keys {
			k.publish(1, "", "q", withHeaders("x-deduplication-header", key), key)
		}
		call[amqp.QueueDeclareOk](k, 1, &amqp.QueueDeclare{Queue: "q", Passive: true})
	}
	pay("a", "b", "c")
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
	pay("b")
	done, err := b.Undo(t.Context(), binUser(b, "guest"), onlyRemoval(t, b, api.Purged, 3).ID, UndoRequest{})
	if err != nil || done.Returned != 2 || done.Left != 1 || !strings.Contains(done.Shortfall(), `1 were skipped as duplicates, with the keys "b"`) {
		t.Fatalf("the undo: %+v, %v", done, err)
	}
	undoAll(t, b, onlyRemoval(t, b, api.Purged, 1), "other")

	// A discard leaves the keys known, so the publisher's repeat is dropped, and the bin has the only copy.
	a, _ := binUser(b, "guest").Agent("/")
	if _, err := a.Transfer(TransferRequest{Queue: "q", Action: TransferDelete}); err != nil {
		t.Fatal(err)
	}
	r := onlyRemoval(t, b, api.Discarded, 3)
	pay("a") // it is transient, so no history has it
	k.bye()
	b = restarted(t, b)
	undoAll(t, b, r, "")
	wantBodies(t, b, "q", []string{"b", "a", "c"}, 0)
}

// The queue has long forgotten the rollback, and the node that saw it is not the one that has the removal.
func TestBin_UndoDropsWhatWasRolledBack(t *testing.T) {
	t.Parallel()
	w := &testCluster{binTime: day}
	nodes := w.settle(t, 3)
	arguments := fields("x-prepared-messages", true, "x-cache-ttl", 1)
	first, second := dial(t, nodes[0]).guest(), dial(t, nodes[1]).guest()
	first.durable(1, "q", arguments)
	for _, id := range []string{"a", "b"} {
		first.publish(1, "", "q", withHeaders("x-prepare", id), id)
	}
	call[amqp.QueueDeleteOk](first, 1, &amqp.QueueDelete{Queue: "q"})
	r := onlyRemoval(t, nodes[0], api.Deleted, 2)
	second.durable(1, "q", arguments)
	second.confirms(1)
	second.publish(1, "", "q", withHeaders("x-rollback", "a"), "")
	second.awaitConfirms(1, 1)
	call[amqp.QueuePurgeOk](second, 1, &amqp.QueuePurge{Queue: "q"})
	second.bye()
	stop(t, nodes[1])
	done, err := nodes[0].Undo(t.Context(), binUser(nodes[0], "guest"), r.ID, UndoRequest{To: "look"})
	if err != nil || done.Returned != 0 || done.Left != 2 || !strings.Contains(done.Shortfall(), "rolled back") {
		t.Fatalf("while the node is away: %+v, %v", done, err)
	}
	nodes[1] = w.open(t, nodes[1].NodeName(), nodes[1].initial.DataDir)
	eventually(t, "the undo has returned one message, and dropped the other", func() bool {
		done, err = nodes[0].Undo(t.Context(), binUser(nodes[0], "guest"), r.ID, UndoRequest{})
		return err == nil && done.Returned == 1 && done.RolledBack == 1
	})
}

func TestBin_WhatTheRestoreOfOneQueueHasPurgedReturnsAsRedelivered(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	bodies := fillQueue(k, "q", 10, persistent)
	hold := meta.Hold{Vhost: "/", Queue: "q", Restore: "r"}
	put(t, b, hold.Put())
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "q"})
	put(t, b, hold.Release())
	undoAll(t, b, onlyRemoval(t, b, api.Purged, 10), "")
	wantBodies(t, b, "q", bodies, 10)
}

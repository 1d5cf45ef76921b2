package broker

import (
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/cluster"
	"amqpd/internal/cluster/meta"
)

// slowNews is a test node that delays its first Tell.
type slowNews struct {
	*testNode
	telling, proceed chan struct{}
}

func (n *slowNews) Tell(news []byte) error {
	if news[0] == byte(AlarmMemory) {
		close(n.telling)
		<-n.proceed
	}
	return n.testNode.Tell(news)
}

// If two alarm changes are broadcast concurrently, the other nodes end up with the later one.
func TestAlarms_OthersKnowTheLatest(t *testing.T) {
	t.Parallel()
	w := new(testCluster)
	other := w.settle(t, 1)[0]
	slow := &slowNews{telling: make(chan struct{}), proceed: make(chan struct{})}
	b := open(t, Options{Join: func(c cluster.Config) (Cluster, error) {
		n, err := w.join(c)
		slow.testNode = n.(*testNode)
		return slow, err
	}})
	done := make(chan struct{})
	go func() { b.SetAlarm(AlarmMemory, true); close(done) }()
	<-slow.telling
	b.SetAlarm(AlarmMemory, false)
	close(slow.proceed)
	<-done
	if on := other.Alarms(); on != 0 {
		t.Errorf("the other node is held by alarms %d that are off", on)
	}
}

// A publisher that an alarm blocks still gets connection.close when its virtual host is deleted.
func TestBlockedConnectionCanBeClosed(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	put(t, b, meta.PutVhost{Vhost: meta.Vhost{Name: "v"}})
	put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: "v", Configure: ".*", Write: ".*", Read: ".*"}})
	k := dial(t, b).login("guest", "guest", "v")
	k.channel(1)
	b.SetAlarm(AlarmMemory, true)
	k.publish(1, "", "q", nil, "held")
	want[amqp.ConnectionBlocked](k, 0)
	eventually(t, "it is held", func() bool { return b.theOnly(t).flow.blocked.Load() })
	put(t, b, meta.DeleteVhost{Name: "v"})
	if m := k.closed(); m.ReplyText != "CONNECTION_FORCED - vhost 'v' is deleted" {
		t.Errorf("got %+v", m)
	}
	eventually(t, "it is forgotten", func() bool {
		b.registry.mu.Lock()
		defer b.registry.mu.Unlock()
		return len(b.registry.conns) == 0
	})
}

// The broker stops reading from a client that repeats basic.get without reading the replies, and
// resumes once it reads them.
func TestUnreadAnswersAreBounded(t *testing.T) {
	t.Parallel()
	const messages, size, most = 24, 1 << 20, 4 << 20
	b := open(t, Options{})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	for range messages {
		k.publish(1, "", "q", nil, strings.Repeat("x", size))
	}
	c := b.theOnly(t)
	c.post(func() { c.flow.replyMax = most })
	eventually(t, "the limit is set", func() bool {
		c.inbox.mu.Lock()
		defer c.inbox.mu.Unlock()
		return c.inbox.tasks == nil
	})
	for range messages {
		k.send(1, &amqp.BasicGet{Queue: "q", NoAck: true})
	}
	eventually(t, "the reader is held", func() bool { return c.flow.blocked.Load() })
	if waits := c.out.Size(); waits > most+2*size {
		t.Errorf("%d bytes wait for a client that reads nothing", waits)
	}
	for i := range messages {
		want[amqp.BasicGetOk](k, 1)
		if _, body := k.content(); len(body) != size {
			t.Fatalf("message %d has %d bytes", i, len(body))
		}
	}
	k.bye()
}

// Clients that never read their returned messages share one output budget, and other clients are still
// served.
func TestUnread_IsSharedByAll(t *testing.T) {
	t.Parallel()
	const clients, size, budget = 16, 32 << 10, 8 << 20
	b := open(t, Options{})
	b.SetLimits(Limits{Memory: 8 * budget}) // outputs get an eighth
	body := strings.Repeat("x", size)
	for range clients {
		k := pipe(t, b).guest()
		go func() { // until the end of the test
			for {
				if _, err := k.nc.Write(publishing(1, "", "nowhere", true, nil, body)); err != nil {
					return
				}
			}
		}()
	}
	held := func() (n int) {
		b.registry.mu.Lock()
		defer b.registry.mu.Unlock()
		for c := range b.registry.conns {
			if c.flow.blocked.Load() {
				n++
			}
		}
		return n
	}
	eventually(t, "all are held", func() bool { return held() == clients })
	if waits, _ := b.outputBudget.Usage(); waits < budget || waits > 4*budget {
		t.Errorf("%d bytes wait for all, with a budget of %d", waits, budget)
	}
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	k.publish(1, "", "q", nil, body)
	k.send(1, &amqp.BasicGet{Queue: "q", NoAck: true})
	want[amqp.BasicGetOk](k, 1)
	k.content()
	k.bye()
	stop(t, b)
	if waits, outputs := b.outputBudget.Usage(); waits != 0 || outputs != 0 {
		t.Errorf("%d bytes of %d connections are still counted", waits, outputs)
	}
}

// A blocked client cannot finish its message, so that memory would never be freed. The alarm closes
// such connections and leaves the others open.
func TestAlarm_EndsWhatCannotBeFinished(t *testing.T) {
	t.Parallel()
	const part = 1 << 20
	body := strings.Repeat("x", part)
	for name, begin := range map[string]func(k *client){
		"a transaction": func(k *client) {
			k.send(1, &amqp.TxSelect{})
			want[amqp.TxSelectOk](k, 1)
			for range 8 {
				k.publish(1, "", "q", nil, body)
			}
		},
		"a content": func(k *client) {
			b := amqp.BasicPublish{RoutingKey: "q"}.Append(nil, 1)
			b = amqp.AppendHeaderFrame(b, 1, amqp.AppendHeaderPayload(nil, 2*part, &amqp.PropertyList{}))
			k.write(amqp.AppendBodyFrames(b, 1, []byte(body), 131072))
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := open(t, Options{})
			b.SetLimits(Limits{Memory: 2 * part})
			k, other := dial(t, b).guest(), dial(t, b).guest()
			other.send(1, &amqp.TxSelect{})
			want[amqp.TxSelectOk](other, 1)
			other.publish(1, "", "q", nil, "small")
			call[amqp.BasicQosOk](other, 1, &amqp.BasicQos{}) // a publish during the alarm would block it
			begin(k)
			eventually(t, "it is counted", func() bool {
				sum := int64(0)
				for _, c := range b.connections() {
					sum += c.flow.unfinished.Load()
				}
				return sum > part/2
			})
			b.SetAlarm(AlarmMemory, true)
			if m := k.closed(); m.ReplyCode != 320 || !strings.Contains(m.ReplyText, "unfinished") {
				t.Errorf("%d %s", m.ReplyCode, m.ReplyText)
			}
			b.SetAlarm(AlarmMemory, false)
			other.send(1, &amqp.TxCommit{})
			want[amqp.TxCommitOk](other, 1)
			other.bye()
		})
	}
}

// A client that was blocked while it waited for a confirm may send nothing more, so its reader never meets the alarm.
func TestEndOfAlarmUnblocksAnIdleClient(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := dial(t, b).guest()
	b.SetAlarm(AlarmDisk, true)
	c := b.connections()[0]
	c.post(func() { c.notifyBlocked("low on disk") })
	want[amqp.ConnectionBlocked](k, 0)
	b.SetAlarm(AlarmDisk, false)
	want[amqp.ConnectionUnblocked](k, 0)
}

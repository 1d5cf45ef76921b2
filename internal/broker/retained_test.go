package broker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/amqp"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/protocol"
)

// device is a connection with a client ID, whose reader the test makes use the table as a codec would.
type device struct {
	t testing.TB
	c *conn
	k *client
}

func newDevice(t testing.TB, b *Broker, vhost, id string) *device {
	t.Helper()
	before := b.connections()
	d := &device{t: t, k: pipe(t, b).login("guest", "guest", vhost)}
	for _, c := range b.connections() {
		if !slices.Contains(before, c) && !c.origin.relayed {
			d.c = c
		}
	}
	d.must(func(protocol.Table) error { d.c.login.allowed.ClientID = id; return nil })
	return d
}

func (d *device) do(f func(protocol.Table) error) error {
	done := make(chan error)
	d.c.post(func() { done <- f(d.c.Table()) })
	return <-done
}

func (d *device) must(f func(protocol.Table) error) {
	d.t.Helper()
	if err := d.do(f); err != nil {
		d.t.Fatal(err)
	}
}

// onTopic returns a persistent message for amq.topic.
func onTopic(topic, body string) *protocol.Retained {
	return &protocol.Retained{
		Topic: topic, Exchange: "amq.topic", Key: strings.ReplaceAll(topic, "/", "."),
		Header: amqp.AppendHeaderPayload(nil, uint64(len(body)), persistent), Body: []byte(body),
	}
}

// retain sets and commits topics and their bodies.
func (d *device) retain(pairs ...string) {
	d.t.Helper()
	d.must(func(x protocol.Table) (err error) {
		for pair := range slices.Chunk(pairs, 2) {
			err = errors.Join(err, x.Retain(onTopic(pair[0], pair[1])))
		}
		return errors.Join(err, x.Commit())
	})
}

// sees checks the retained messages with a prefix, as "topic=body topic=body".
func (d *device) sees(prefix, want string) {
	d.t.Helper()
	var got []string
	d.must(func(x protocol.Table) error {
		for r, ok := x.NextRetained(prefix, "", anyTopic); ok; r, ok = x.NextRetained(prefix, r.Topic, anyTopic) {
			got = append(got, r.Topic+"="+string(r.Body))
		}
		return nil
	})
	if strings.Join(got, " ") != want {
		d.t.Fatalf("%s has %q, want %q", d.c.b.NodeName(), got, want)
	}
}

func (d *device) setState(state string, expires time.Time) {
	d.t.Helper()
	d.must(func(x protocol.Table) error { return errors.Join(x.SetState([]byte(state), expires), x.Commit()) })
}

func (d *device) hasState(want string) {
	d.t.Helper()
	var got []byte
	if d.must(func(x protocol.Table) error { got = x.State(); return nil }); string(got) != want {
		d.t.Fatalf("%s has the state %q, want %q", d.c.b.NodeName(), got, want)
	}
}

func (d *device) delayWill(w *protocol.Retained, delay time.Duration) {
	d.t.Helper()
	d.must(func(x protocol.Table) error { return errors.Join(x.DelayWill(w, delay), x.Commit()) })
}

// tableSize returns the number of a node's entries and tombstones.
func tableSize(b *Broker) int {
	t := b.RetainedTotals()
	return t.Messages + t.Sessions + t.Wills + t.Tombstones
}

// watching returns a client with a durable queue that is bound to amq.topic.
func watching(t testing.TB, b *Broker, queue, key string) *client {
	k := dial(t, b).guest()
	k.durable(1, queue, nil)
	put(t, b, meta.Bind{Binding: meta.Binding{Vhost: "/", Source: "amq.topic", DestinationType: "queue", Destination: queue, Key: key}})
	return k
}

func addVhost(t testing.TB, b *Broker, name string) {
	put(t, b, meta.PutVhost{Vhost: meta.Vhost{Name: name}})
	put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: name, Configure: ".*", Write: ".*", Read: ".*"}})
}

// halt stops a broker without waiting for its clients.
func halt(t testing.TB, b *Broker) {
	for _, c := range b.connections() {
		c.hangUp()
	}
	stop(t, b)
}

func hasCode(err error, code uint16) bool {
	e, ok := errors.AsType[*amqp.Error](err)
	return ok && e.Code == code
}

func TestTable_SurvivesARestart(t *testing.T) {
	t.Parallel()
	o := Options{DataDir: t.TempDir()}
	b := open(t, o)
	d := newDevice(t, b, "/", "one")
	long := onTopic("z/"+strings.Repeat("x", 400), "long")
	long.Expires = time.Unix(time.Now().Unix()+3600, 0)
	d.must(func(x protocol.Table) error { return x.Retain(long) })
	d.retain("a/2", "old", "a/1", "1", "b", "3", "a/2", "2", "a/3", "gone", "a/3", "", "never", "")
	d.setState("state", time.Time{})
	newDevice(t, b, "/", "two").hasState("")
	for range 2 {
		d.sees("a/", "a/1=1 a/2=2")
		d.hasState("state")
		d.must(func(x protocol.Table) error {
			if r, _ := x.NextRetained("", "a/1", func(topic string) bool { return len(topic) > 3 }); fmt.Sprint(r) != fmt.Sprint(*long) {
				return fmt.Errorf("got %v", r)
			}
			return nil
		})
		halt(t, b)
		b = open(t, o)
		d = newDevice(t, b, "/", "one")
	}
	d.setState("", time.Time{})
	d.hasState("")
}

func TestTable_DelayedWill(t *testing.T) {
	t.Parallel()
	o := Options{DataDir: t.TempDir()}
	b := open(t, o)
	k := watching(t, b, "wills", "will.#")
	end := func(d *device, publish bool) { d.must(func(x protocol.Table) error { return x.EndWill(publish) }) }
	d := newDevice(t, b, "/", "one")
	d.delayWill(onTopic("will/cancelled", "1"), time.Hour)
	end(d, false)
	end(d, true)
	early := onTopic("will/early", "2")
	early.Topic = ""
	d.delayWill(early, time.Hour)
	end(d, true)
	end(d, true)
	if m, _ := k.get(1, "wills", true); m.body != "2" {
		t.Fatalf("got %+v", m)
	}
	d.delayWill(onTopic("will/replaced", "3"), time.Hour)
	d.delayWill(onTopic("will/due", "4"), 10*time.Millisecond)
	if m := k.awaitGet(1, "wills"); m.body != "4" {
		t.Fatalf("got %+v", m)
	}
	eventually(t, "the will is deleted", func() bool { return b.RetainedTotals().Wills == 0 })
	d.sees("", "will/due=4")

	d.delayWill(onTopic("will/restart", "5"), time.Second)
	halt(t, b)
	b = open(t, o)
	if m := dial(t, b).guest().awaitGet(1, "wills"); m.body != "5" {
		t.Fatalf("got %+v", m)
	}
}

func TestTable_WillIsRoutedByItsWholeKey(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	k := watching(t, b, "wills", "*.end")
	newDevice(t, b, "/", "one").delayWill(onTopic(strings.Repeat("x", 300)+"/end", "1"), 0)
	k.awaitGet(1, "wills")
}

func TestTable_Limit(t *testing.T) {
	t.Parallel()
	b := open(t, Options{RetainedMaxBytes: 1000})
	addVhost(t, b, "other")
	d, big := newDevice(t, b, "/", "one"), strings.Repeat("x", 500)
	d.retain("a", big, "b", "small", "a", big)
	for _, topic := range []string{"b", "c"} {
		if err := d.do(func(x protocol.Table) error { return x.Retain(onTopic(topic, big)) }); !hasCode(err, amqp.CodeResourceError) {
			t.Fatalf("got %v", err)
		}
	}
	d.sees("", "a="+big)
	d.setState(big+big, time.Time{})
	newDevice(t, b, "other", "one").retain("c", big)
	d.retain("a", "", "c", big)
}

func TestTable_Permissions(t *testing.T) {
	t.Parallel()
	b := open(t, Options{})
	put(t, b, meta.PutTopicPermission{Permission: meta.TopicPermission{User: "guest", Vhost: "/", Exchange: "amq.topic", Write: "^{client_id}$", Read: ".*"}})
	d := newDevice(t, b, "/", "one")
	d.retain("one", "1")
	for _, body := range []string{"2", ""} {
		if err := d.do(func(x protocol.Table) error { return x.Retain(onTopic("two", body)) }); !hasCode(err, amqp.CodeAccessRefused) {
			t.Fatalf("got %v", err)
		}
	}
	if err := d.do(func(x protocol.Table) error { return x.DelayWill(onTopic("two", "2"), 0) }); !hasCode(err, amqp.CodeAccessRefused) {
		t.Fatalf("got %v", err)
	}
	d.sees("", "one=1")
}

func TestTable_Expiry(t *testing.T) {
	t.Parallel()
	timed(t, Options{}, func(t *testing.T, b *Broker, _ *client) {
		d, r := newDevice(t, b, "/", "one"), onTopic("a", "1")
		r.Expires = time.Now()
		d.must(func(x protocol.Table) error { return x.Retain(r) })
		r = onTopic("b", "2")
		r.Expires = time.Now().Add(11 * time.Minute)
		d.must(func(x protocol.Table) error { return x.Retain(r) })
		d.retain("c", "3")
		d.setState("state", time.Now())
		d.sees("", "b=2 c=3")
		d.hasState("")
		elapse(10 * time.Minute)
		awaitDropped(t, b, "retained_expired", 2)
		if n := tableSize(b); n != 2 {
			t.Errorf("%d entries are left", n)
		}
	})
}

func TestTable_NewVhostInheritsNothing(t *testing.T) {
	t.Parallel()
	o := Options{DataDir: t.TempDir()}
	b := open(t, o)
	for range 3 {
		addVhost(t, b, "v")
		d := newDevice(t, b, "v", "one")
		d.sees("", "")
		d.hasState("")
		d.retain("a", "1")
		d.setState("state", time.Time{})
		put(t, b, meta.PutVhost{Vhost: meta.Vhost{Name: "v", Description: "changed"}})
		halt(t, b)
		b = open(t, o)
		newDevice(t, b, "v", "one").sees("", "a=1")
		put(t, b, meta.DeleteVhost{Name: "v"})
	}
	eventually(t, "the entries are dropped", func() bool { return tableSize(b) == 0 })
	for p := range b.state.View().GlobalParameters() {
		if strings.Contains(p.Name, "births") {
			t.Fatalf("%s is listed", p.Name)
		}
	}
}

func anyTopic(string) bool { return true }

package broker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
)

func keepAll(t *testing.T, b *Broker) {
	t.Helper()
	put(t, b, meta.PutPolicy{Policy: policy.Policy{Vhost: "/", Name: "keep", Pattern: "", ApplyTo: "all", Definition: policy.Definition{"bin-keeps": "all"}}})
}

// findAll reads all pages of a search, which are so short that most places need several.
func findAll(t *testing.T, b *Broker, u BinUser, c Conditions) (all FindPage) {
	t.Helper()
	for query := (FindQuery{Vhost: "/", Conditions: c, Limit: 3, MaxBody: -1, Proceed: func() error { return nil }}); ; {
		page, err := b.Find(u, query)
		if err != nil {
			t.Fatal(err)
		}
		all.Messages, all.NotSearched, all.Gaps = append(all.Messages, page.Messages...), append(all.NotSearched, page.NotSearched...), append(all.Gaps, page.Gaps...)
		if query.Cursor = page.Next; page.Next == "" {
			return all
		}
	}
}

// wantFound waits until a search gives some lines, in any order. Each has the body, the name, and the place or else the fate.
func wantFound(t *testing.T, b *Broker, user string, c Conditions, want ...string) (found []Found) {
	t.Helper()
	var lines []string
	defer func() {
		if t.Failed() {
			t.Logf("the search for %+v gives %q; want %q", c, lines, want)
		}
	}()
	slices.Sort(want)
	eventually(t, "the search gives the lines", func() bool {
		page := findAll(t, b, binUser(b, user), c)
		found, lines = page.Messages, page.NotSearched
		for _, f := range found {
			where := f.Place
			if f.Place == api.InBin {
				where = f.Fate
			}
			lines = append(lines, fmt.Sprint(string(f.Body), " ", f.Queue, " ", where))
		}
		slices.Sort(lines)
		return slices.Equal(lines, want)
	})
	return found
}

func ofCustomer(n int) Conditions {
	return Conditions{Filter: MessageFilter{Headers: []HeaderFilter{{Name: "customer", Value: fmt.Sprint(n), HasValue: true}}}}
}

// scatter leaves a message of customer 7, and one of customer 8, in every kind of place.
func scatter(t *testing.T, b *Broker) (k *client, lines []string) {
	t.Helper()
	keepAll(t, b)
	k = dial(t, b).guest()
	publish := func(exchange, key string, headers ...any) {
		for _, customer := range []int{7, 8} {
			k.publish(1, exchange, key, persistentWith(append([]any{"customer", customer}, headers...)...), fmt.Sprint(customer))
		}
		k.sync()
	}
	call[amqp.ExchangeDeclareOk](k, 1, &amqp.ExchangeDeclare{Exchange: "later", Type: "x-delayed-message", Durable: true, Arguments: fields("x-delayed-type", "fanout")})
	publish("later", "", "x-delay", int(day.Milliseconds()))
	publish("amq.direct", "nowhere")
	k.durable(1, "log", fields("x-queue-type", "stream"))
	for _, queue := range []string{"waits", "purged", "deleted", "acked", "got", "rejected"} {
		k.durable(1, queue, nil)
		publish("", queue)
	}
	publish("", "log")
	call[amqp.QueuePurgeOk](k, 1, &amqp.QueuePurge{Queue: "purged"})
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "deleted"})
	for range 2 {
		k.get(1, "got", true)
		d, _ := k.get(1, "rejected", false)
		k.send(1, &amqp.BasicReject{DeliveryTag: d.DeliveryTag})
	}
	k.consume(1, "acked", false)
	k.deliver(1)
	k.send(1, &amqp.BasicAck{DeliveryTag: k.deliver(1).DeliveryTag, Multiple: true})
	k.sync()
	return k, []string{
		"later delayed", "amq.direct unroutable", "log stream", "waits queue", "purged purged", "deleted deleted", "acked acked", "got acked", "rejected rejected",
	}
}

func withBody(body string, lines []string) (with []string) {
	for _, line := range lines {
		with = append(with, body+" "+line)
	}
	return with
}

func TestFind_SearchesEveryPlaceFromAnyNode(t *testing.T) {
	t.Parallel()
	nodes := (&testCluster{binTime: day}).settle(t, 3)
	_, lines := scatter(t, nodes[0])
	for _, b := range nodes[:2] {
		wantFound(t, b, "guest", ofCustomer(7), withBody("7", lines)...)
	}
	found := wantFound(t, nodes[1], "guest", Conditions{Fates: []string{api.Acked}, Queue: "acked"}, "7 acked acked", "8 acked acked")
	if f := found[0]; f.User != "guest" || f.Connection == "" || f.ConsumerTag == "" || !f.Redelivered || len(f.Properties.Headers) != 1 {
		t.Errorf("the match is %+v", f)
	}
	at := found[0].LeftAt.UnixMilli()
	wantFound(t, nodes[2], "guest", Conditions{Queue: "acked", Since: at + day.Milliseconds()})
	wantFound(t, nodes[2], "guest", Conditions{Queue: "acked", Until: at - day.Milliseconds()})
	wantFound(t, nodes[2], "guest", Conditions{Filter: MessageFilter{Positions: []uint64{found[0].Position}}}, string(found[0].Body)+" acked acked")
	wantFound(t, nodes[2], "guest", Conditions{Filter: MessageFilter{Exchange: new(""), Body: "8"}, Fates: []string{"unroutable", "purged"}}, "8 purged purged")

	stop(t, nodes[0])
	page := findAll(t, nodes[1], binUser(nodes[1], "guest"), ofCustomer(7))
	if text := strings.Join(page.NotSearched, "\n"); !strings.Contains(text, "the bin of node") {
		t.Errorf("without a node, the search has not searched %q", text)
	}
	if _, err := nodes[1].ForgetMatches(t.Context(), binUser(nodes[1], "guest"), "/", ofCustomer(7)); err == nil {
		t.Error("an erasure has succeeded without a node")
	}
}

func TestFind_KeepsAutomaticAcknowledgementsWithTheirConsumerThroughARestart(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	keepAll(t, b)
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	k.publish(1, "", "q", persistent, "waited")
	k.consume(1, "q", true)
	k.deliver(1)
	for _, p := range []*amqp.PropertyList{persistent, nil} {
		k.publish(1, "", "q", p, "passed")
		k.deliver(1)
	}
	k.bye()
	b = restarted(t, b)
	for _, f := range wantFound(t, b, "guest", Conditions{}, "waited q acked", "passed q acked") {
		if f.User != "guest" || f.ConsumerTag == "" {
			t.Errorf("the match is %+v", f)
		}
	}
	if _, err := b.ForgetRemoval(binUser(b, "guest"), onlyRemoval(t, b, api.History, 2).ID); err != nil {
		t.Fatal(err)
	}
	wantEmptyBin(t, b)
}

func TestFind_ErasesTheMatchesAndNamesWhatRemains(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k, lines := scatter(t, b)
	wantFound(t, b, "guest", ofCustomer(7), withBody("7", lines)...)
	a, _ := b.As(Actor{Operator: true}, "/")
	if _, err := a.Transfer(TransferRequest{Queue: "purged", Action: TransferDelete, Filter: ofCustomer(7).Filter}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the discard has ended", func() bool { return len(b.TransferTotals().Ended) > 0 })
	result, err := b.ForgetMatches(t.Context(), binUser(b, "guest"), "/", ofCustomer(7))
	if err != nil || result.Erased != 6 || len(result.Remaining) != 3 || result.Shortfall() != "" || len(b.transfers.list) != 0 {
		t.Errorf("the erasure: %+v, %v; %d transfers still show their filter", result, err, len(b.transfers.list))
	}
	call[amqp.QueueDeleteOk](k, 1, &amqp.QueueDelete{Queue: "log"})
	k.bye()
	b = restarted(t, b)
	wantFound(t, b, "guest", ofCustomer(7), "7 later delayed", "7 log deleted", "7 waits queue")
	wantFound(t, b, "guest", Conditions{Filter: ofCustomer(8).Filter, Fates: []string{api.Acked}}, "8 acked acked", "8 got acked")
	if result, _ = b.ForgetMatches(t.Context(), binUser(b, "guest"), "/", ofCustomer(7)); result.Shortfall() == "" {
		t.Errorf("a deleted stream has a match, but the erasure gives %+v", result)
	}
	if err := b.Verify(); err != nil {
		t.Fatal(err)
	}
}

func TestFind_ShowsOnlyWhatTheUserMayReadAndNothingFromBefore(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k, lines := scatter(t, b)
	wantFound(t, b, "guest", ofCustomer(7), withBody("7", lines)...)
	at := b.clock()
	eventually(t, "the clock has moved", func() bool { return b.clock() > at })
	addTeam(t, b, meta.Permission{User: "ann", Vhost: "/", Read: "^(waits|got|purged)$"})
	wantFound(t, b, "ann", ofCustomer(7), "7 waits queue")
	at = b.clock()
	eventually(t, "the clock has moved", func() bool { return b.clock() > at })
	k.get(1, "waits", true)
	if f := wantFound(t, b, "ann", ofCustomer(7), "7 waits acked")[0]; f.Connection != "" {
		t.Errorf("a user without the tag monitoring sees the connection %q", f.Connection)
	}
	result, err := b.ForgetMatches(t.Context(), binUser(b, "ann"), "/", ofCustomer(7))
	if err != nil || result.Erased != 0 || result.Shortfall() == "" || !result.Limited {
		t.Errorf("a user who may only read erases with %+v, %v", result, err)
	}
}

// endsAfter is a context that ends after so many calls of Err.
type endsAfter struct {
	context.Context
	calls int
}

func (c *endsAfter) Err() error {
	if c.calls--; c.calls < 0 {
		return context.Canceled
	}
	return nil
}

func TestReplay_ReturnsEachMatchOnceEvenIfItIsRepeated(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	keepAll(t, b)
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	bodies := fillQueue(k, "q", 10_000, persistent)
	wantBodies(t, b, "q", bodies, 0)
	id, u := onlyRemoval(t, b, api.History, len(bodies)).ID, binUser(b, "guest")
	if done, err := b.Undo(t.Context(), u, id, UndoRequest{}); err != nil || done.Returned+done.Left != 0 {
		t.Fatalf("an undo without the fate acked: %+v, %v", done, err)
	}
	matches := slices.DeleteFunc(slices.Clone(bodies), func(body string) bool { return !strings.Contains(body, "77") })
	replay := UndoRequest{Only: Conditions{Fates: []string{api.Acked}, Filter: MessageFilter{Body: "77"}}}

	k.durable(1, "small", fields("x-max-length", 100))
	done, err := b.Undo(t.Context(), u, id, UndoRequest{To: "small", Only: Conditions{Fates: replay.Only.Fates, Filter: MessageFilter{Body: "99"}}})
	if err != nil || done.Returned != 100 || done.Left != 180 {
		t.Fatalf("a replay into a queue with too little room: %+v, %v", done, err)
	}

	var replayed []string
	for attempt := range 2 { // the client leaves before the first has its answer, and the consumers go on
		ctx := t.Context()
		if attempt == 0 {
			ctx = &endsAfter{ctx, 1}
		}
		done, err = b.Undo(ctx, u, id, replay)
		got, flagged := takeAll(t, b, "/", "q")
		if replayed = append(replayed, got...); err != nil || done.Left != 0 || done.Continued != (attempt == 1) || flagged != len(got) {
			t.Fatalf("attempt %d: %+v, %v; %d of %d are flagged", attempt, done, err, flagged, len(got))
		}
	}
	if !slices.Equal(replayed, matches) {
		t.Errorf("the replay has returned %d messages; want %d", len(replayed), len(matches))
	}
	if done, err = b.Undo(t.Context(), u, id, replay); err != nil || done.Continued || done.Returned != int64(len(matches)) {
		t.Errorf("a new replay after the complete one: %+v, %v", done, err)
	}
}

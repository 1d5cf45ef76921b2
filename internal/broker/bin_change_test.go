package broker

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/testseed"
	"amqpd/internal/policy"
)

var requests atomic.Int64

// byHand makes one request of guest, and returns the ID of its removal.
func byHand(t *testing.T, b *Broker, commands ...meta.Command) (id string) {
	t.Helper()
	who := Actor{User: "guest", Via: "http", Request: fmt.Sprint(requests.Add(1))}
	for _, c := range commands {
		if err := b.ApplyFor(who, c); err != nil {
			t.Fatal(err)
		}
	}
	return who.RemovalID()
}

func undoChange(t *testing.T, b *Broker, id string, access bool) api.Undone {
	t.Helper()
	done, err := b.Undo(t.Context(), binUser(b, "guest"), id, UndoRequest{Access: access})
	if err != nil || len(done.Problems) > 0 {
		t.Fatalf("the undo: %+v, %v", done, err)
	}
	return done
}

func seenBy(b *Broker, u BinUser, id string) []api.Removal {
	list, _ := b.Removals(u, BinScope{}, id)
	return list
}

func bindingTo(vhost, source, queue, key string) meta.Binding {
	return meta.Binding{Vhost: vhost, Source: source, DestinationType: "queue", Destination: queue, Key: key}
}

func ttlPolicy(vhost, name string, ms int64) meta.Policy {
	return meta.Policy{Vhost: vhost, Name: name, Pattern: "^q", ApplyTo: "queues", Definition: policy.Definition{"message-ttl": ms}}
}

// world returns definitions of every kind. n varies all their settings.
func world(n int64) (all []meta.Definition) {
	text, value := fmt.Sprint(n), fmt.Appendf(nil, `{"n":%d}`, n)
	limits := []meta.Limit{{Name: meta.MaxConnections, Value: 100 + n}}
	commands := []meta.Command{meta.PutGlobalParameter{Parameter: meta.GlobalParameter{Name: "g", Value: value}}}
	for _, user := range []string{"ann", "bob"} {
		commands = append(commands, meta.PutUser{User: meta.User{Name: user, PasswordHash: user + text, Tags: []string{text}, Limits: limits}})
	}
	for _, v := range []string{"a", "b"} {
		commands = append(commands,
			meta.PutVhost{Vhost: meta.Vhost{Name: v, Description: text, Limits: limits, Tracing: n%2 == 1}},
			meta.PutPolicy{Policy: ttlPolicy(v, "p", 1000+n)}, meta.PutPolicy{Policy: ttlPolicy(v, "p", 2000+n), Operator: true},
			meta.PutParameter{Parameter: meta.Parameter{Vhost: v, Component: "plugin", Name: "p", Value: value}},
			meta.PutExchange{Exchange: meta.Exchange{Vhost: v, Name: "x", Type: "topic", Durable: true}},
			meta.PutExchange{Exchange: meta.Exchange{Vhost: v, Name: "brief", Type: "fanout", Durable: true, AutoDelete: true}},
			meta.Bind{Binding: meta.Binding{Vhost: v, Source: "amq.topic", DestinationType: "exchange", Destination: "x", Key: "#"}})
		for _, q := range []string{"q1", "q2"} {
			arguments := amqp.Table{{Key: "x-max-length", Value: amqp.Long(10 + n)}}
			commands = append(commands, meta.PutQueue{Queue: meta.Queue{Vhost: v, Name: q, Durable: true, Kind: "classic", Arguments: arguments}},
				meta.Bind{Binding: bindingTo(v, "x", q, "k")}, meta.Bind{Binding: bindingTo(v, "brief", q, "")})
		}
		for _, user := range []string{"ann", "bob"} {
			commands = append(commands, meta.PutPermission{Permission: meta.Permission{User: user, Vhost: v, Read: text}},
				meta.PutTopicPermission{Permission: meta.TopicPermission{User: user, Vhost: v, Exchange: "x", Read: text}})
		}
	}
	for _, c := range commands {
		all = append(all, meta.Define(c))
	}
	return all
}

// mistake returns the commands that delete an object which exists, or give it the settings of d.
func mistake(view *meta.View, d meta.Definition, deletes bool) []meta.Command {
	var deletion meta.Command
	switch c := d.Put.(type) {
	case meta.PutQueue:
		q, _ := view.Queue(d.Vhost, d.Name)
		if !deletes {
			return []meta.Command{meta.SetQueueArguments{Vhost: d.Vhost, Name: d.Name, Had: q.Arguments, Set: c.Queue.Arguments}}
		}
		deletion = meta.DeleteQueue{Vhost: d.Vhost, Name: d.Name}
	case meta.PutExchange:
		deletion, deletes = meta.DeleteExchange{Vhost: d.Vhost, Name: d.Name}, true
	case meta.Bind:
		deletion, deletes = meta.Unbind(c), true
	case meta.PutVhost:
		deletion = meta.DeleteVhost{Name: d.Name}
	case meta.PutUser:
		deletion = meta.DeleteUser{Name: d.Name}
	case meta.PutPermission:
		deletion = meta.DeletePermission{User: d.Name, Vhost: d.Vhost}
	case meta.PutTopicPermission:
		deletion = meta.DeleteTopicPermission{User: d.Name, Vhost: d.Vhost, All: true}
	case meta.PutPolicy:
		deletion = meta.DeletePolicy{Vhost: d.Vhost, Name: d.Name, Operator: c.Operator}
	case meta.PutParameter:
		deletion = meta.DeleteParameter{Vhost: d.Vhost, Component: "plugin", Name: d.Name}
	case meta.PutGlobalParameter:
		deletion = meta.DeleteGlobalParameter{Name: d.Name}
	}
	if deletes {
		return []meta.Command{deletion}
	}
	return d.Commands()
}

// Random changes of every kind are undone newest first, also after a restart. Each definition is then as before, unless somebody
// has changed it later, and each user has the last password.
func TestChange_RandomChangesAreUndone(t *testing.T) {
	t.Parallel()
	random := testseed.New()
	for round := range 12 {
		b := open(t, Options{BinTime: day})
		want, passwords := world(0), map[string]string{"ann": "ann0", "bob": "bob0"}
		for _, d := range want {
			put(t, b, meta.Batch{Commands: d.Commands()})
		}
		for _, vhost := range []string{"a", "b"} {
			put(t, b, meta.PutPermission{Permission: meta.Permission{User: "guest", Vhost: vhost, Configure: ".*", Write: ".*", Read: ".*"}})
		}
		var ids, log []string
		for n := range int64(12) {
			who := Actor{User: "guest", Via: "http", Request: fmt.Sprint(n)}
			steps := 1
			if random.IntN(3) == 0 {
				who.Operation, steps = Operation{Kind: "apply", ID: fmt.Sprint(n)}, 5
			}
			for range steps {
				d := world(n + 1)[random.IntN(len(want))]
				if _, exists := b.state.View().Present(d); !exists {
					continue
				}
				deletes := random.IntN(2) == 0
				log = append(log, fmt.Sprintf("%d %s: %s, deleted %t", n, who.Operation.Kind, d.Key, deletes))
				if err := b.ApplyFor(who, meta.Batch{Commands: mistake(b.state.View(), d, deletes)}); err != nil {
					t.Fatal(err)
				}
				if u, exists := b.state.View().User(d.Name); exists && d.Kind == "user" {
					passwords[d.Name] = u.PasswordHash
				}
			}
			var fresh []string
			for _, r := range seenBy(b, binUser(b, "guest"), "") {
				if !slices.Contains(ids, r.ID) && r.ID != who.RemovalID() {
					fresh = append(fresh, r.ID)
				}
			}
			ids = append(append(ids, fresh...), who.RemovalID())
		}
		for i, d := range world(99) { // later changes, which nobody undoes
			_, hasVhost := b.state.View().Vhost(d.Vhost)
			if round%2 == 1 && strings.HasSuffix(d.Kind, "policy") && hasVhost && random.IntN(2) == 0 {
				put(t, b, d.Put)
				want[i] = d
			}
		}
		if round%3 == 0 {
			b = restarted(t, b)
		}
		for _, id := range slices.Backward(ids) {
			if len(seenBy(b, binUser(b, "guest"), id)) > 0 {
				undoChange(t, b, id, true)
			}
		}
		for _, d := range want {
			if present, _ := b.state.View().Present(d); !slices.Equal(present.SumIfAny(), d.Sum()) {
				t.Fatalf("round %d: %s is %+v; want %+v, after\n%s", round, d.Key, present.Put, d.Put, strings.Join(log, "\n"))
			}
		}
		for _, name := range slices.Sorted(maps.Keys(passwords)) {
			if u, _ := b.state.View().User(name); u.PasswordHash != passwords[name] {
				t.Fatalf("round %d: %s has the password %q; want %q, after\n%s", round, name, u.PasswordHash, passwords[name], strings.Join(log, "\n"))
			}
		}
		if err := b.Verify(); err != nil {
			t.Fatal(err)
		}
		stop(t, b)
	}
}

func TestChange_WhatIsSkippedStaysInTheBin(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	addTeam(t, b, meta.Permission{User: "ann", Vhost: "/", Read: ".*"})
	put(t, b, meta.PutPolicy{Policy: ttlPolicy("/", "p", 1)})
	put(t, b, meta.PutPolicy{Policy: ttlPolicy("/", "other", 1)})
	id := byHand(t, b, meta.DeletePolicy{Vhost: "/", Name: "p"}, meta.DeletePolicy{Vhost: "/", Name: "other"}, meta.DeleteUser{Name: "ann"})
	put(t, b, meta.PutPolicy{Policy: ttlPolicy("/", "p", 2)})
	if done := undoChange(t, b, id, false); done.Declared != 1 || len(done.Skipped) != 3 || done.NeedsAccess != 2 {
		t.Errorf("the first undo: %+v", done)
	}
	b = restarted(t, b)
	r := onlyRemoval(t, b, api.Changed, 0)
	if len(r.Objects) != 3 {
		t.Errorf("the bin has %+v", r.Objects)
	}
	put(t, b, meta.DeletePolicy{Vhost: "/", Name: "p"})
	put(t, b, meta.DeletePolicy{Vhost: "/", Name: "other"})
	done := undoChange(t, b, id, true)
	if _, isBack := b.state.View().Policy("/", "other"); done.Declared != 3 || len(done.Skipped) != 0 || isBack {
		t.Errorf("the second undo: %+v; it has brought back what was deleted since the first: %t", done, isBack)
	}
	wantEmptyBin(t, b)
}

func TestChange_GivesNothingToANewerUser(t *testing.T) {
	t.Parallel()
	nodes := (&testCluster{binTime: day}).settle(t, 3)
	put(t, nodes[0], meta.PutUser{User: meta.User{Name: "ann", PasswordHash: "first", Tags: []string{"administrator"}}})
	put(t, nodes[0], meta.PutPermission{Permission: meta.Permission{User: "ann", Vhost: "/", Read: ".*"}})
	id := byHand(t, nodes[0], meta.PutUser{User: meta.User{Name: "ann", PasswordHash: "first"}}, meta.DeletePermission{User: "ann", Vhost: "/"})
	at := nodes[0].clock()
	eventually(t, "the clocks have moved", func() bool { return nodes[1].clock() > at && nodes[2].clock() > at })
	put(t, nodes[1], meta.DeleteUser{Name: "ann"})
	put(t, nodes[1], meta.PutUser{User: meta.User{Name: "ann", PasswordHash: "second"}})
	if done := undoChange(t, nodes[2], id, true); done.Declared != 0 || len(done.Skipped) != 2 {
		t.Errorf("the undo: %+v", done)
	}
}

func TestChange_OfAnOperationOnSeveralNodesIncludesItsQueues(t *testing.T) {
	t.Parallel()
	nodes := (&testCluster{binTime: day}).settle(t, 3)
	k := dial(t, nodes[1]).guest()
	for _, name := range []string{"q", "empty", "stays"} {
		k.durable(1, name, nil)
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: name, Exchange: "amq.direct", RoutingKey: name})
	}
	bodies := fillQueue(k, "q", 10, persistent)
	who := Actor{User: "guest", Via: "http", Operation: Operation{Kind: "apply", ID: "1"}}
	for i, c := range []meta.Command{
		meta.Unbind{Binding: bindingTo("/", "amq.direct", "q", "q")}, meta.Unbind{Binding: bindingTo("/", "amq.direct", "stays", "stays")},
		meta.DeleteQueue{Vhost: "/", Name: "q"}, meta.DeleteQueue{Vhost: "/", Name: "empty"}, meta.PutPolicy{Policy: ttlPolicy("/", "new", 60_000)},
	} {
		if err := nodes[i%3].ApplyFor(who, c); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the bin has the change and both queues", func() bool { return len(seenBy(nodes[0], binUser(nodes[0], "guest"), "")) == 3 })
	done := undoChange(t, nodes[2], who.RemovalID(), false)
	_, stays := nodes[2].state.View().Policy("/", "new")
	if done.Declared != 5 || done.Returned != 10 || len(done.Skipped) != 0 || len(done.Added) != 1 || !stays {
		t.Errorf("the undo: %+v; the added policy stays: %t", done, stays)
	}
	wantBodies(t, nodes[1], "q", bodies, 0)
	wantEmptyBin(t, nodes...)
}

func TestChange_ClientsThatBindAndUnbindLeaveOnlyWhatIsStillMissing(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	k := dial(t, b).guest()
	k.durable(1, "q", nil)
	k.durable(1, "mqtt-subscription-x", nil)
	toggle := func(queue, key string) {
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: queue, Exchange: "amq.topic", RoutingKey: key})
		call[amqp.QueueUnbindOk](k, 1, &amqp.QueueUnbind{Queue: queue, Exchange: "amq.topic", RoutingKey: key})
	}
	toggle("q", "mistake")
	toggle("mqtt-subscription-x", "private")
	before := b.BinStats()
	for i := range 200 {
		toggle("q", fmt.Sprint(i%5))
	}
	for i := range 5 {
		call[amqp.QueueBindOk](k, 1, &amqp.QueueBind{Queue: "q", Exchange: "amq.topic", RoutingKey: fmt.Sprint(i)})
	}
	r := onlyRemoval(t, b, api.Changed, 0)
	if len(r.Objects) != 1 || !r.ByClient || r.Objects[0].Name != "q" || b.BinStats() != before {
		t.Errorf("the bin has %+v, and counts %+v; want %+v", r, b.BinStats(), before)
	}
	undoChange(t, b, r.ID, false)
	wantEmptyBin(t, b)
}

func TestChange_AFloodOfOneClientPushesOutNoMistake(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	dial(t, b).guest().durable(1, "q", nil)
	unbind := func(user string, count int) {
		var binds, unbinds []meta.Command
		for i := range count {
			binding := bindingTo("/", "amq.direct", "q", fmt.Sprint(user, i))
			binding.Arguments = amqp.Table{{Key: "large", Value: amqp.LongStr(strings.Repeat("x", 60_000))}}
			binds, unbinds = append(binds, meta.Bind{Binding: binding}), append(unbinds, meta.Unbind{Binding: binding})
		}
		put(t, b, meta.Batch{Commands: binds})
		if err := b.ApplyFor(Actor{User: user, Via: "amqp"}, meta.Batch{Commands: unbinds}); err != nil {
			t.Fatal(err)
		}
	}
	unbind("careless", 1)
	unbind("busy", 300)
	b.bin.Review()
	if r := onlyRemoval(t, b, api.Changed, 0); r.User != "careless" {
		t.Errorf("the bin has kept the change of %s", r.User)
	}
}

func TestChange_UsersSeeAndUndoOnlyWhatTheyCouldByHand(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	addTeam(t, b, meta.Permission{User: "ann", Vhost: "team", Configure: "^own", Write: "^own", Read: "^own"})
	put(t, b, meta.PutTopicPermission{Permission: meta.TopicPermission{User: "ann", Vhost: "team", Exchange: "own.topic", Read: "^ann"}})
	put(t, b, meta.PutQueue{Queue: meta.Queue{Vhost: "team", Name: "own", Durable: true, Kind: "classic"}})
	exchange := func(name string) meta.Command {
		return meta.PutExchange{Exchange: meta.Exchange{Vhost: "team", Name: name, Type: "topic", Durable: true}}
	}
	upstream := meta.Parameter{Vhost: "team", Component: "federation-upstream", Name: "u", Value: []byte(`{"uri":"amqp://u:s3cret@127.0.0.1:1"}`)}
	ann, maker := binUser(b, "ann"), binUser(b, "ann")
	maker.Policymaker = true
	for _, row := range []struct {
		what         string
		puts         []meta.Command
		ann, asMaker string
	}{
		{"her exchange", []meta.Command{exchange("own.x"), meta.Bind{Binding: bindingTo("team", "own.x", "own", "k")}}, "undoes", "undoes"},
		{"another exchange", []meta.Command{exchange("theirs")}, "sees", "sees"},
		{"a forbidden topic", []meta.Command{exchange("own.topic"), meta.Bind{Binding: bindingTo("team", "own.topic", "own", "bob.#")}}, "sees", "sees"},
		{"a policy", []meta.Command{meta.PutPolicy{Policy: ttlPolicy("team", "p", 1)}}, "sees", "undoes"},
		{"an operator policy", []meta.Command{meta.PutPolicy{Policy: ttlPolicy("team", "p", 1), Operator: true}}, "sees", "sees"},
		{"another team's policy", []meta.Command{meta.PutPolicy{Policy: ttlPolicy("/", "p", 1)}}, "", ""},
		{"an upstream", []meta.Command{meta.PutParameter{Parameter: upstream}}, "", "undoes"},
		{"a user", []meta.Command{meta.PutUser{User: meta.User{Name: "bob", PasswordHash: "s3cret"}}}, "", ""},
	} {
		put(t, b, meta.Batch{Commands: row.puts})
		deletion := mistake(b.state.View(), meta.Define(row.puts[0]), true)
		if row.what == "an upstream" {
			deletion = []meta.Command{meta.DeleteParameter{Vhost: "team", Component: upstream.Component, Name: "u"}}
		}
		id := byHand(t, b, deletion...)
		if text, _ := json.Marshal(seenBy(b, binUser(b, "guest"), id)); strings.Contains(string(text), "s3cret") || !strings.Contains(string(text), `"was":{`) {
			t.Errorf("%s: an administrator sees %s", row.what, text)
		}
		for i, u := range []BinUser{ann, maker} {
			got := ""
			if len(seenBy(b, u, id)) > 0 {
				got = "sees"
			}
			if _, _, err := b.TryUndo(u, id, UndoRequest{Access: true}); err == nil {
				got = "undoes"
			} else if _, err := b.ForgetRemoval(u, id); err == nil {
				got = "forgets"
			}
			if want := []string{row.ann, row.asMaker}[i]; got != want {
				t.Errorf("%s, policymaker %t: the user %q it; want %q", row.what, u.Policymaker, got, want)
			}
		}
	}
}

func TestChange_VhostReturnsWholeWithItsLinksPaused(t *testing.T) {
	t.Parallel()
	nodes := (&testCluster{binTime: day}).settle(t, 3)
	b := nodes[0]
	addVhost(t, b, "shop")
	shovel := meta.Parameter{Vhost: "shop", Component: "shovel", Name: "s", Value: []byte(`{}`)}
	put(t, b, meta.PutParameter{Parameter: shovel})
	put(t, b, meta.PutTopicPermission{Permission: meta.TopicPermission{User: "guest", Vhost: "shop", Exchange: "other", Read: "^own"}})
	newDevice(t, b, "shop", "d").retain("a", "1", "b", "2")
	byHand(t, nodes[1], meta.DeleteVhost{Name: "shop"})
	eventually(t, "all nodes have the deletion", func() bool { return len(onlyRemoval(t, b, api.Deleted, 0).Nodes) == 3 })
	id := onlyRemoval(t, b, api.Deleted, 0).ID
	done := undoChange(t, nodes[2], id, false)
	_, isGranted := nodes[2].state.View().Permission("guest", "shop")
	if done.Retained != 2 || done.NeedsAccess != 2 || len(done.Paused) != 1 || isGranted || !nodes[2].state.View().IsPausedShovel(&shovel) {
		t.Errorf("the undo: %+v; the permission is back: %t", done, isGranted)
	}
	done = undoChange(t, b, id, true)
	if _, isRestricted := b.state.View().TopicPermission("guest", "shop", "other"); done.Declared != 2 || len(done.Skipped) != 0 || !isRestricted {
		t.Errorf("the undo with access: %+v; the topic permission is back: %t", done, isRestricted)
	}
	if a, err := nodes[1].As(Actor{Operator: true}, "shop"); err != nil {
		t.Fatal(err)
	} else if page, err := a.ListRetained(RetainedQuery{Limit: 10, MaxBody: 10}); err != nil || len(page.Messages) != 2 {
		t.Errorf("the retained messages: %+v, %v", page, err)
	}
	eventually(t, "the bin is empty", func() bool { return len(seenBy(b, binUser(b, "guest"), "")) == 0 })
}

func TestChange_ForgettingAVhostErasesItsEarlierChanges(t *testing.T) {
	t.Parallel()
	b := open(t, Options{BinTime: day})
	addVhost(t, b, "shop")
	put(t, b, meta.PutPolicy{Policy: ttlPolicy("shop", "p", 1)})
	put(t, b, meta.PutPolicy{Policy: ttlPolicy("/", "p", 1)})
	newDevice(t, b, "shop", "d").retain("a", "1")
	v, _ := b.state.View().Vhost("shop")
	id := byHand(t, b, meta.DeletePolicy{Vhost: "shop", Name: "p"}, meta.DeletePolicy{Vhost: "/", Name: "p"})
	byHand(t, b, meta.DeleteVhost{Name: "shop"})
	if _, err := b.ForgetRemoval(binUser(b, "guest"), b.vhostDeletionID(v)); err != nil {
		t.Fatal(err)
	}
	if r := onlyRemoval(t, b, api.Changed, 0); len(r.Objects) != 1 || r.Vhost != "/" {
		t.Errorf("the bin has %+v", r)
	}
	undoChange(t, b, id, false)
	wantEmptyBin(t, b)
}

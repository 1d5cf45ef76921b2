package xdeath

import (
	"errors"
	"strconv"
	"strings"
	"testing"

	"amqpd/amqp"
)

// deadLetter records d for a message with properties p, and returns the new properties and x-death.
func deadLetter(t *testing.T, d Death, p amqp.PropertyList, otherKey bool) (amqp.PropertyList, Deaths) {
	t.Helper()
	header, seen, err := d.Record(amqp.AppendHeaderPayload(nil, 5, &p), otherKey)
	if err != nil {
		t.Fatal(err)
	}
	return properties(t, header), seen
}

// properties parses a content header and checks that its body size is still 5.
func properties(t *testing.T, header []byte) amqp.PropertyList {
	t.Helper()
	if h, err := amqp.ParseHeader(header); err != nil || h.BodySize != 5 {
		t.Errorf("body size %d, want 5; %v", h.BodySize, err)
	}
	_, p, err := parse(header)
	if err != nil {
		t.Fatal(err)
	}
	list, err := p.List()
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// canonical formats the fields of an entry in their order.
func canonical(t *testing.T, ds Deaths, i int) string {
	t.Helper()
	if i >= len(ds) {
		t.Fatalf("%d entries, want more than %d", len(ds), i)
	}
	names := ""
	for _, f := range ds[i] {
		names += f.Key + " "
	}
	return names
}

const (
	expired = "expired"

	firstOrder  = "count reason queue time exchange routing-keys "
	sortedOrder = "count exchange queue reason routing-keys time "
)

func count(t *testing.T, entry amqp.Table) int64 {
	t.Helper()
	v, _ := entry.Get("count")
	n, ok := v.Int()
	if !ok {
		t.Fatalf("no count in %s", entry.Canonical())
	}
	return n
}

func TestFirstDeath(t *testing.T) {
	d := Death{Reason: expired, Queue: "q", Exchange: "x", Key: "k", At: 1234}
	p, seen := deadLetter(t, d, amqp.PropertyList{
		Expiration: "100", Priority: 7, UserID: "u", DeliveryMode: 2,
		Headers: amqp.Table{
			{Key: "z", Value: amqp.Long(1)},
			{Key: "CC", Value: amqp.ArrayOf(amqp.LongStr("c1"), amqp.LongStr("c2"))},
			{Key: "a", Value: amqp.Long(2)},
		},
	}, false)
	if p.Expiration != "" || p.Priority != 7 || p.UserID != "u" || p.DeliveryMode != 2 {
		t.Errorf("properties %+v", p)
	}
	var keys string
	for _, f := range p.Headers {
		keys += f.Key + " "
	}
	if keys != "CC a x-death x-first-death-exchange x-first-death-queue x-first-death-reason "+
		"x-last-death-exchange x-last-death-queue x-last-death-reason z " {
		t.Errorf("headers %s", keys)
	}
	want := amqp.Table{
		{Key: "count", Value: amqp.Long(1)}, {Key: "reason", Value: amqp.LongStr("expired")},
		{Key: "queue", Value: amqp.LongStr("q")}, {Key: "time", Value: amqp.Timestamp(1234)},
		{Key: "exchange", Value: amqp.LongStr("x")},
		{Key: "routing-keys", Value: amqp.ArrayOf(amqp.LongStr("k"), amqp.LongStr("c1"), amqp.LongStr("c2"))},
		{Key: "original-expiration", Value: amqp.LongStr("100")},
	}
	if len(seen) != 1 || !seen[0].Equal(want) {
		t.Errorf("x-death %v", seen)
	}
	for key, value := range map[string]string{"exchange": "x", "queue": "q", "reason": "expired"} {
		v, _ := p.Headers.Get("x-first-death-" + key)
		if s, _ := v.Str(); s != value {
			t.Errorf("x-first-death-%s %q", key, s)
		}
	}
}

func TestDeadLetterKeyRemovesCC(t *testing.T) {
	in := amqp.PropertyList{Headers: amqp.Table{{Key: "CC", Value: amqp.ArrayOf(amqp.LongStr("c"))}}}
	for _, hasKey := range []bool{false, true} {
		p, seen := deadLetter(t, Death{Reason: "maxlen", Queue: "q"}, in, hasKey)
		if _, there := p.Headers.Get("CC"); there == hasKey {
			t.Errorf("dead-letter key %t: CC there %t", hasKey, there)
		}
		v, _ := seen[0].Get("routing-keys")
		if all, _ := v.Array(); len(all) != 2 {
			t.Errorf("routing keys %v", all)
		}
	}
}

func TestRepeatedDeaths(t *testing.T) {
	var p amqp.PropertyList
	var seen Deaths
	die := func(reason string, name string) {
		p, seen = deadLetter(t, Death{Reason: reason, Queue: name, Exchange: "x", Key: "k", At: 10}, p, false)
	}
	die(expired, "a")
	if got := canonical(t, seen, 0); got != firstOrder {
		t.Errorf("first entry %s", got)
	}
	die(expired, "b")
	if got := canonical(t, seen, 0); got != sortedOrder {
		t.Errorf("second entry %s", got)
	}
	if got := canonical(t, seen, 1); got != firstOrder {
		t.Errorf("first entry behind it %s", got)
	}
	p, seen = deadLetter(t, Death{Reason: expired, Queue: "a", Exchange: "y", Key: "other", At: 99}, p, false)
	if got := canonical(t, seen, 0); got != sortedOrder || len(seen) != 2 {
		t.Errorf("%d entries, the first %s", len(seen), got)
	}
	if n := count(t, seen[0]); n != 2 || text(seen[0], "queue") != "a" || text(seen[0], "exchange") != "x" {
		t.Errorf("count %d of %s", n, seen[0].Canonical())
	}
	if v, _ := seen[0].Get("time"); v != amqp.Timestamp(10) {
		t.Errorf("time is not that of the first death: %v", v)
	}
	die(rejected, "a") // a different reason gets its own entry
	if len(seen) != 3 || text(seen[0], "reason") != "rejected" {
		t.Errorf("%d entries, the first %s", len(seen), seen[0].Canonical())
	}
	v, _ := p.Headers.Get("x-first-death-reason")
	if s, _ := v.Str(); s != "expired" {
		t.Errorf("x-first-death-reason %q", s)
	}
}

// A publisher may forge x-death. An array is trusted, and anything else is replaced.
func TestEntriesForgedByThePublisher(t *testing.T) {
	entry := func(n amqp.Value) amqp.Value {
		return amqp.TableOf(amqp.Table{
			{Key: "reason", Value: amqp.LongStr("expired")}, {Key: "queue", Value: amqp.LongStr("q")}, {Key: "count", Value: n},
		})
	}
	bare := amqp.TableOf(amqp.Table{{Key: "reason", Value: amqp.LongStr("expired")}, {Key: "queue", Value: amqp.LongStr("q")}})
	for _, row := range []struct {
		name    string
		value   amqp.Value
		entries int
		count   int64
	}{
		{"continued", amqp.ArrayOf(entry(amqp.Long(7))), 1, 8},
		{"merged", amqp.ArrayOf(bare, bare, bare), 1, 4},
		{"no array", amqp.LongStr("nonsense"), 1, 1},
		{"no tables", amqp.ArrayOf(amqp.Long(1)), 1, 1},
		{"empty", amqp.ArrayOf(), 1, 1},
	} {
		t.Run(row.name, func(t *testing.T) {
			p, seen := deadLetter(t, Death{Reason: expired, Queue: "q"}, amqp.PropertyList{
				Headers: amqp.Table{{Key: "x-death", Value: row.value}},
			}, false)
			if len(seen) != row.entries || count(t, seen[0]) != row.count {
				t.Errorf("%d entries, count %d; want %d, %d", len(seen), count(t, seen[0]), row.entries, row.count)
			}
			if _, there := p.Headers.Get("x-first-death-queue"); there {
				t.Error("x-first-death-queue was added")
			}
		})
	}
}

// A publisher's entries for other queues are also merged, and keep their order.
func TestDeathsOfOtherQueuesAreGrouped(t *testing.T) {
	entry := func(name string, more ...amqp.Field) amqp.Table {
		return append(amqp.Table{{Key: "reason", Value: amqp.LongStr("expired")}, {Key: "queue", Value: amqp.LongStr(name)}}, more...)
	}
	nine := amqp.Field{Key: "count", Value: amqp.Long(9)}
	for _, row := range []struct {
		name string
		old  Deaths
		want string
	}{
		{"one without count", Deaths{entry("a")}, "q:1 a:-"},
		{"two queues without count", Deaths{entry("a"), entry("b")}, "q:1 a:1 b:1"},
		{"several of one queue", Deaths{entry("a"), entry("b"), entry("a"), entry("a")}, "q:1 a:3 b:1"},
		{"the count of the first stands", Deaths{entry("a", nine), entry("a")}, "q:1 a:9"},
		{"with its own", Deaths{entry("a"), entry("q"), entry("q"), entry("a")}, "q:3 a:2"},
	} {
		t.Run(row.name, func(t *testing.T) {
			var old []amqp.Value
			for _, e := range row.old {
				old = append(old, amqp.TableOf(e))
			}
			_, seen := deadLetter(t, Death{Reason: expired, Queue: "q"}, amqp.PropertyList{
				Headers: amqp.Table{{Key: "x-death", Value: amqp.ArrayOf(old...)}},
			}, false)
			var told []string
			for _, e := range seen {
				count := "-"
				if v, ok := e.Get("count"); ok {
					n, _ := v.Int()
					count = strconv.FormatInt(n, 10)
				}
				told = append(told, text(e, "queue")+":"+count)
			}
			if got := strings.Join(told, " "); got != row.want {
				t.Errorf("%s, want %s", got, row.want)
			}
		})
	}
}

func TestCycleRule(t *testing.T) {
	entry := func(name, reason string) amqp.Table {
		return amqp.Table{{Key: "queue", Value: amqp.LongStr(name)}, {Key: "reason", Value: amqp.LongStr(reason)}}
	}
	for _, row := range []struct {
		name   string
		seen   Deaths
		target string
		reason string
		cycle  bool
	}{
		{"never there", Deaths{entry("a", "expired")}, "b", expired, false},
		{"expired there", Deaths{entry("b", "expired"), entry("a", "expired")}, "a", expired, true},
		{"itself", Deaths{entry("a", "maxlen")}, "a", "maxlen", true},
		{"rejected now", Deaths{entry("a", "rejected")}, "a", rejected, false},
		{"rejected since", Deaths{entry("b", "rejected"), entry("a", "expired")}, "a", expired, false},
		{"rejected before", Deaths{entry("a", "expired"), entry("b", "rejected")}, "a", expired, true},
		{"rejected right there", Deaths{entry("a", "rejected")}, "a", expired, false},
	} {
		if got := row.seen.Cycle(row.target, row.reason); got != row.cycle {
			t.Errorf("%s: %t, want %t", row.name, got, row.cycle)
		}
	}
}

// A redriven message can be dead-lettered again as if for the first time, and keeps its history in
// x-redriven.
func TestRevive(t *testing.T) {
	list := amqp.PropertyList{DeliveryMode: 2, Headers: amqp.Table{{Key: "mine", Value: amqp.Long(1)}}}
	var seen Deaths
	for _, d := range []Death{
		{Reason: expired, Queue: "q", Exchange: "x", Key: "k"},
		{Reason: expired, Queue: "wait", Exchange: "dlx", Key: "q"},
		{Reason: "maxlen", Queue: "q", Exchange: "", Key: "q"},
	} {
		list, seen = deadLetter(t, d, list, false)
	}
	if !seen.Cycle("q", expired) {
		t.Fatal("no cycle is detected")
	}
	first, header, err := Revive(amqp.AppendHeaderPayload(nil, 5, &list), everyQueue)
	if err != nil || first.Queue != "q" || first.Exchange != "" || first.Key != "q" {
		t.Fatalf("the chosen event is %+v, %v", first, err)
	}
	again := properties(t, header)
	kept, _ := again.Headers.Get(Redriven)
	if len(again.Headers) != 2 || len(Read(kept)) != 3 || again.DeliveryMode != 2 {
		t.Errorf("the revived message has %s", again.Headers.Canonical())
	}
	if _, seen = deadLetter(t, Death{Reason: expired, Queue: "other"}, again, false); seen.Cycle("q", expired) || len(seen) != 1 {
		t.Errorf("old events still count: %v", seen)
	}
}

func TestRevive_PassesOverDelayQueues(t *testing.T) {
	for history, want := range map[string]string{ // the oldest event comes first
		"work:expired":                                            "work",
		"delay:expired work:rejected":                             "work",
		"delay:expired work:expired":                              "work",
		"delay:expired work:maxlen":                               "work",
		"delay:expired work:delivery_limit parked:expired":        "work",
		"work:rejected retry:expired work:rejected retry:expired": "work",
		"work:rejected dead:maxlen":                               "work",
		"work:maxlen dead:maxlen":                                 "work",
		"work:rejected dead:rejected":                             "work",
		"work:rejected dead:delivery_limit":                       "work",
		"work:rejected dead:expired parked:maxlen":                "work",
		"delay:expired work:rejected dead:maxlen":                 "work",
		"work:rejected retry:expired work:rejected dead:maxlen":   "work",
		"first:rejected retry:expired second:rejected":            "second",
	} {
		var list amqp.PropertyList
		for event := range strings.FieldsSeq(history) {
			queue, reason, _ := strings.Cut(event, ":")
			list, _ = deadLetter(t, Death{Reason: reason, Queue: queue, Exchange: "to-" + queue, Key: queue}, list, false)
		}
		got, _, err := Revive(amqp.AppendHeaderPayload(nil, 0, &list), everyQueue)
		if err != nil || got != (Death{Queue: want, Exchange: "to-" + want, Key: want}) {
			t.Errorf("%s: %+v, %v", history, got, err)
		}
	}
}

func everyQueue(string) bool { return true }

// Expiries alone do not tell the work queue from the delay queue before it, or from the dead-letter queue after it.
func TestRevive_AfterExpiriesTakesTheQueueWithAConsumer(t *testing.T) {
	onlyWork := func(queue string) bool { return queue == "work" }
	for history, want := range map[string]string{"work dead": "work", "delay work dead": "work", "idle": "idle", "delay idle": ""} {
		var list amqp.PropertyList
		for queue := range strings.FieldsSeq(history) {
			list, _ = deadLetter(t, Death{Reason: "expired", Queue: queue, Key: queue}, list, false)
		}
		got, _, err := Revive(amqp.AppendHeaderPayload(nil, 0, &list), onlyWork)
		if got.Queue != want || errors.Is(err, ErrOnlyExpired) != (want == "") {
			t.Errorf("%s: %+v, %v", history, got, err)
		}
	}
}

// Revive must handle any x-death that a publisher can write.
func TestRevive_ForgedHeader(t *testing.T) {
	entry := func(fields ...amqp.Field) amqp.Value { return amqp.ArrayOf(amqp.TableOf(fields)) }
	queueField := amqp.Field{Key: "queue", Value: amqp.LongStr("q")}
	keys := func(v ...amqp.Value) amqp.Field {
		return amqp.Field{Key: "routing-keys", Value: amqp.ArrayOf(v...)}
	}
	for name, headers := range map[string]amqp.Table{
		"none":          nil,
		"text":          {{Key: "x-death", Value: amqp.LongStr("q")}},
		"empty":         {{Key: "x-death", Value: amqp.ArrayOf()}},
		"no tables":     {{Key: "x-death", Value: amqp.ArrayOf(amqp.Long(5))}},
		"no keys":       {{Key: "x-death", Value: entry(queueField)}},
		"empty keys":    {{Key: "x-death", Value: entry(queueField, keys())}},
		"no queue":      {{Key: "x-death", Value: entry(keys(amqp.LongStr("k")))}},
		"another queue": {{Key: "x-death", Value: entry(keys())}, {Key: "x-first-death-queue", Value: amqp.LongStr("z")}},
	} {
		list := amqp.PropertyList{Headers: headers}
		if _, _, err := Revive(amqp.AppendHeaderPayload(nil, 0, &list), everyQueue); !errors.Is(err, ErrNone) {
			t.Errorf("%s: %v", name, err)
		}
	}
	list := amqp.PropertyList{Headers: amqp.Table{{Key: "x-death", Value: entry(queueField, keys(amqp.Long(5)))}}}
	if first, _, err := Revive(amqp.AppendHeaderPayload(nil, 0, &list), everyQueue); err != nil || first.Queue != "q" || first.Key != "" {
		t.Errorf("a key that is not a string: %+v %v", first, err)
	}
}

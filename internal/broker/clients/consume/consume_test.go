package consume

import (
	"bytes"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/broker/peers/relaywire"
	"amqpd/internal/broker/queues/streamread"
	"amqpd/internal/message"
	"amqpd/internal/protocol"
	"amqpd/internal/stream"
	"amqpd/queue"
)

func table(key string, v amqp.Value) amqp.Table { return amqp.Table{{Key: key, Value: v}} }

// headerWith returns the content header of a message with the body "body".
func headerWith(headers amqp.Table) []byte {
	empty := amqp.AppendHeaderPayload(nil, 4, &amqp.PropertyList{})
	return message.EditHeaders(empty, func(amqp.Table) amqp.Table { return headers })
}

var (
	browser   = table(protocol.BrowseArgument, amqp.Bool(true))
	link      = table(protocol.CreditArgument, amqp.Bool(true))
	selective = table("x-selector", amqp.LongStr("size > 3"))
)

func TestCheck(t *testing.T) {
	for name, c := range map[string]struct {
		consume  amqp.BasicConsume
		accepted bool
	}{
		"plain":             {amqp.BasicConsume{}, true},
		"selector":          {amqp.BasicConsume{Arguments: selective}, true},
		"invalid selector":  {amqp.BasicConsume{Arguments: table("x-selector", amqp.LongStr("size >"))}, false},
		"link":              {amqp.BasicConsume{Arguments: link}, true},
		"browser":           {amqp.BasicConsume{Arguments: browser, NoAck: true}, true},
		"browser with acks": {amqp.BasicConsume{Arguments: browser}, false},
	} {
		err := Check(&c.consume)
		if (err == nil) != c.accepted {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestNew(t *testing.T) {
	credit := func(n int64) amqp.Table { return table("x-credit", amqp.TableOf(table("credit", amqp.Long(n)))) }
	for name, c := range map[string]struct {
		arguments amqp.Table
		want      queue.Consumer
	}{
		"plain":           {nil, queue.Consumer{Prefetch: 9}},
		"priority":        {table("x-priority", amqp.Byte(-2)), queue.Consumer{Prefetch: 9, Priority: -2}},
		"browser":         {browser, queue.Consumer{Prefetch: 9, Browses: true}},
		"link":            {link, queue.Consumer{Credit: &queue.Credit{}}},
		"credit":          {credit(5), queue.Consumer{Prefetch: 9, Credit: &queue.Credit{Flow: queue.Flow{UpTo: 5}}}},
		"negative credit": {credit(-1), queue.Consumer{Prefetch: 9, Credit: &queue.Credit{}}},
	} {
		c.want.Tag, c.want.NoAck = name, true
		got := New(&amqp.BasicConsume{ConsumerTag: name, NoAck: true, Arguments: c.arguments}, 9)
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("got %+v, want %+v", got, c.want)
		}
	}
	filter := New(&amqp.BasicConsume{Arguments: selective}, 0).Filter
	if filter.Matches(headerWith(table("size", amqp.Long(3))), 0) || !filter.Matches(headerWith(table("size", amqp.Long(4))), 0) {
		t.Error("the consumer's filter is not its selector")
	}
}

func TestSetFlow_CountsOnlyBasicCreditFromNow(t *testing.T) {
	c := &queue.Credit{Sent: 10}
	if !SetFlow(c, queue.Flow{UpTo: 12, Serial: 7}) || c.Left() != 2 {
		t.Errorf("after a link's flow: %+v", c)
	}
	if !SetFlow(c, queue.Flow{UpTo: 12, Basic: true}) || c.Left() != 12 || c.Serial != 8 {
		t.Errorf("after basic.credit: %+v", c)
	}
	if SetFlow(nil, queue.Flow{}) {
		t.Error("a consumer without credit took a flow")
	}
}

func TestReportMethod(t *testing.T) {
	basic, drained := queue.Flow{Basic: true}, queue.Report{Flow: queue.Flow{Serial: 3, Drain: true}, Available: 2}
	for _, c := range []struct {
		report  queue.Report
		relayed bool
		want    protocol.Method
	}{
		{queue.Report{Flow: basic}, false, nil},
		{queue.Report{Flow: basic, Unused: 4}, true, &amqp.BasicCreditDrained{ConsumerTag: "tag", CreditDrained: 4}},
		{drained, false, &protocol.FlowReport{Consumer: "tag", Serial: 3, Available: 2, Drained: true}},
		{drained, true, relaywire.Report("tag", drained)},
	} {
		if got := ReportMethod("tag", c.report, c.relayed); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%+v: got %+v, want %+v", c.report, got, c.want)
		}
	}
}

func TestAnnotate(t *testing.T) {
	const envelope = "\x01x\x01k"
	one, two := amqp.Long(1), amqp.Long(2)
	for name, c := range map[string]struct{ annotations, want amqp.Table }{
		"replaced":  {table("x-old", two), table("x-old", two)},
		"added":     {append(table("x-new", one), table("x-new", two)...), append(table("x-old", one), table("x-new", two)...)},
		"unchanged": {table("x-old", one), nil},
		"no x-":     {table("CC", one), nil},
		"private":   {table("x-amqpd-own", one), nil},
		"too large": {table("x-new", amqp.Binary(make([]byte, maxHeader))), nil},
	} {
		for _, mark := range []func([]byte) []byte{bytes.Clone, message.MarkBCC} {
			stored := slices.Concat([]byte(envelope), mark(headerWith(table("x-old", one))), []byte("body"))
			env, header, body, ok := Annotate(stored, c.annotations)
			if ok != (c.want != nil) {
				t.Errorf("%s: ok is %v", name, ok)
			} else if ok && (string(env) != envelope || string(body) != "body" || !bytes.Equal(header, mark(headerWith(c.want)))) {
				t.Errorf("%s: got %q, %q, %q", name, env, header, body)
			}
		}
	}
}

func TestStream(t *testing.T) {
	a, b := amqp.LongStr("a"), amqp.LongStr("b")
	for _, c := range []struct {
		arguments      amqp.Table
		group, invalid string
		filter         *stream.Filter
	}{
		{},
		{arguments: table(GroupArgument, a), group: "a"},
		{arguments: table(GroupArgument, amqp.Long(1)), invalid: GroupArgument},
		{arguments: table(GroupArgument, amqp.LongStr(strings.Repeat("a", streamread.MaxName+1))), invalid: GroupArgument},
		{arguments: table(argFilter, a).With(argUnfiltered, amqp.Bool(true)), filter: stream.NewFilter([]string{"a"}, true)},
		{arguments: table(argFilter, amqp.ArrayOf(a, b)), filter: stream.NewFilter([]string{"a", "b"}, false)},
		{arguments: table(argFilter, amqp.Long(1))},
		{arguments: table(argFilter, amqp.ArrayOf()), invalid: argFilter},
		{arguments: table(argFilter, amqp.ArrayOf(a, amqp.Long(1))), invalid: argFilter},
	} {
		group, filter, invalid := Stream(c.arguments)
		if group != c.group || invalid != c.invalid || !reflect.DeepEqual(filter, c.filter) {
			t.Errorf("%v: group %q, filter %v, invalid %q", c.arguments, group, filter, invalid)
		}
	}
}

func TestStart(t *testing.T) {
	const now = 100_000 // Unix ms
	for offset, want := range map[amqp.Value]protocol.Start{
		amqp.LongStr("next"):           {Kind: protocol.StartNext},
		amqp.LongStr("first"):          {Kind: protocol.StartFirst},
		amqp.Binary([]byte("last")):    {Kind: protocol.StartLast},
		amqp.Long(7):                   {Kind: protocol.StartOffset, At: 7},
		amqp.Long(-1):                  {Kind: protocol.StartFirst},
		amqp.LongStr("30s"):            {Kind: protocol.StartTime, At: 70_000},
		amqp.LongStr("1h"):             {Kind: protocol.StartTime},
		amqp.Timestamp(5):              {Kind: protocol.StartTime, At: 5000},
		amqp.Timestamp(math.MaxUint64): {Kind: protocol.StartTime, At: math.MaxInt64 / 1000 * 1000},
	} {
		if got := Start(table(OffsetArgument, offset), now); got != want {
			t.Errorf("%v: got %+v, want %+v", offset, got, want)
		}
	}
	if got := Start(nil, now); got.Kind != protocol.StartNext {
		t.Errorf("the default is %+v", got)
	}
}

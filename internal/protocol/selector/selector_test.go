package selector

import (
	"fmt"
	"math"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"unicode/utf8"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol"
)

const (
	jms = protocol.SelectorArgument
	sql = protocol.SQLFilterArgument
	now = 1_700_000_005_000
)

var (
	basic = amqp.AppendHeaderPayload(nil, 0, &amqp.PropertyList{
		DeliveryMode: 2, Priority: 7, MessageID: "m1", CorrelationID: "urn:uuid:00112233-4455-6677-8899-aabbccddeeff",
		Type: "order", AppID: "g", Timestamp: 1_700_000_000, Headers: amqp.Table{
			{Key: "n", Value: amqp.Int32(5)}, {Key: "f", Value: amqp.Double(1.5)},
			{Key: "big", Value: amqp.Long(math.MaxInt64)}, {Key: "yes", Value: amqp.Bool(true)}, {Key: "s", Value: amqp.LongStr("it's 1_é%\n")},
			{Key: "color", Value: amqp.LongStr("red")}, {Key: "odd-name", Value: amqp.LongStr("&x")}, {Key: "x-opt-origin", Value: amqp.LongStr("me")},
		},
	})
	encoded = amqp10.AppendHead(nil, []byte{0, 0}, basic, 0)
)

// storedForm returns the content header of a message that is published over AMQP 1.0.
func storedForm(t testing.TB, sections []byte) []byte {
	var m amqp10.Message
	if err := m.Parse(sections); err != nil {
		t.Fatal(err)
	}
	header, _, err := new(amqp10.Decoder).AppendStored(nil, &m, false)
	if err != nil {
		t.Fatal(err)
	}
	return header
}

func argument(name, text string) amqp.Table {
	return amqp.Table{{Key: name, Value: amqp.LongStr(text)}}
}

func mapOf(key string, v amqp.Value) string {
	return string(amqp10.AppendTable(nil, amqp10.CodeSymbol, amqp.Table{{Key: key, Value: v}}))
}

var cases = []struct {
	language            string
	pass, fail, invalid []string
}{
	{jms, []string{
		"n = 5 and color = 'red'", "n = 5.0", "n between 5 And 6", "n NOT BETWEEN 6 AND none", "n / 2 = 2", "-n + 2 * 3 = 1", "f > 1", "f = 15e-1f",
		"n = 0x5L", "n + 3 = 010", "yes", "yes = true", "none IS NULL", "n is not null", "none = 1 OR yes", "NOT (none = 1 AND FALSE)", "big + 1 > 0",
		"big > 9223372036854775806", "color IN ('a', 'red')", "color NOT IN ('a')", "NOT color LIKE 'b%'", "s LIKE 'it''s%'", `s LIKE '%\__\%%' ESCAPE '\'`,
		"yes OR yes AND FALSE", `"x-opt-origin" <> 'you'`, "JMSType = 'order'", "JMSPriority > 4", "JMSDeliveryMode = 'PERSISTENT'",
		"JMSTimestamp = 1700000000000", "JMSXGroupID = 'g'", "JMSMessageID = 'm1'", "JMSMessageID IN ('ID:AMQP_NO_PREFIX:m1')",
		"JMSXDeliveryCount = 1", "JMSExpiration = 0", "NOT JMSRedelivered", "JMSDeliveryTime = JMSTimestamp",
		"JMSCorrelationID = 'urn:uuid:00112233-4455-6677-8899-aabbccddeeff'",
	}, []string{
		"N = 5", "none = 1", "none <> 1", "NOT (none = 1)", "NOT none", "none NOT IN ('a')", "none NOT LIKE 'a'", "n = '5'", "n <> '5'", "n NOT LIKE '6'",
		"color > 1", "n NOT IN ('a')", "1e308 * 9 * 0 < 1", "NOT (n / 0 = 1)", "n", "color LIKE 'r.d'", "color LIKE 're%ed'", "(yes OR yes) AND FALSE",
	}, []string{
		"n =", "n == 5", "(yes AND ( OR ))", "(yes", "yes)", "color = 'red", "n + 1", "'a'", "yes AND 1", "n IN ()", "n NOT", "n = NULL", "n LIKE 5", "n = .",
		"s LIKE 'a!' ESCAPE '!'", "s LIKE 'a' ESCAPE ''", "n = 99999999999999999999", "n = 1 ; x", "\xff", "s LIKE '%" + strings.Repeat("_", 65) + "%'",
		strings.Repeat("(", 300) + "yes" + strings.Repeat(")", 300), strings.Repeat("NOT ", 300) + "yes", strings.Repeat("x", maxCharacters+1),
	}},
	{sql, []string{
		"n % 2 = 1", "n / 2 = 2.5", "n != 'a'", `color = "red"`, "color = 0x726564", "color > 'a'", "[odd-name] = '&x'", "h.priority = 7", "a.n IN (2 + 3)",
		"properties.message_id = 'm1'", "p.subject IS NULL", "p.creation_time = UTC() - 5000", "010 = 10",
	}, []string{"f % 2 = 1.5", "FALSE < TRUE", "JMSType = 'order'"}, []string{
		"", "yes and yes", "true", "n BETWEEN 1 AND 9", "p.nothing = 1", "m.x = 1", "yes" + strings.Repeat(" OR yes", 100),
	}},
	{ErlangArgument, []string{
		`{'>',{'ident',<<"n">>},1.5}.`, `{'and', 'true', {not_null, {ident, <<"n">>}}}.`, `{'=',{'-',{'ident',<<"n">>}},-5}.`, `{'=',{'/',5,2},2.5E0}.`,
		`{'not_in',{'ident',<<"color">>},[<<"a">>,<<"\"">>]}.`, `{'between',2,1,3}.`, `{'not_between',4,{range,1,3}}.`, `{'ident',<<"yes">>}.`,
		`{'like',{'ident',<<"color">>},<<"r_%">>,'no_escape'}.`, `{'like',{'ident',<<"s">>},<<"%é\\%\n">>,<<"\\">>}.`,
	}, []string{`'false'.`, `{'not',{'=',{'ident',<<"none">>},1}}.`, `{'in',1,[]}.`}, []string{
		``, `'true'`, `{'xor',1,2}.`, `{'not_in',1,2}.`, `{'ident',1}.`, `{'=',1,<<"a}.`, `{}.`, strings.Repeat("{", 30_000),
	}},
	{protocol.PropertiesFilterArgument,
		[]string{mapOf("message-id", amqp.LongStr("&p:m")), mapOf("creation-time", amqp.Timestamp(1_700_000_000))},
		[]string{mapOf("message-id", amqp.LongStr("&p:_")), mapOf("subject", amqp.LongStr("&s:"))},
		[]string{"", "\x45", mapOf("color", amqp.LongStr("red"))},
	},
	{protocol.ApplicationFilterArgument,
		[]string{mapOf("n", amqp.Long(5)), mapOf("color", amqp.LongStr("&s:ed")), mapOf("odd-name", amqp.LongStr("&&x"))},
		[]string{mapOf("n", amqp.LongStr("5")), mapOf("none", amqp.Bool(false))},
		[]string{mapOf("n", amqp.ArrayOf(amqp.Long(5))), mapOf("n", amqp.LongStr("&x")), "\xc1\x45\x22" + strings.Repeat("\xa1\x01a\x41", 17)},
	},
}

// A message gives the same result in each of its forms, and without an allocation.
func TestLanguages(t *testing.T) {
	stored := storedForm(t, encoded)
	for _, c := range cases {
		for want, sources := range map[bool][]string{true: c.pass, false: c.fail} {
			for _, source := range sources {
				s, err := ForBinding(argument(c.language, source))
				if err != nil {
					t.Errorf("%q: %v", source, err)
					continue
				}
				var got [3]bool
				allocations := testing.AllocsPerRun(1, func() {
					got = [3]bool{s.Matches(basic, now), s.Matches(stored, now), s.MatchesEncoded(encoded, now)}
				})
				if got != [3]bool{want, want, want} || allocations > 0 {
					t.Errorf("%q gives %v with %v allocations, want %t", source, got, allocations, want)
				}
			}
		}
		for _, source := range c.invalid {
			if _, err := ForBinding(argument(c.language, source)); err == nil {
				t.Errorf("%.80q is accepted", source)
			}
		}
	}
}

func TestFieldsThatOnlyAMQP10Has(t *testing.T) {
	sections := amqp10.AppendComposite(nil, amqp10.SectionProperties, uint64(7), nil, "there", "invoice")
	header := storedForm(t, append(amqp10.AppendDescriptor(sections, amqp10.SectionData), amqp10.CodeBinary, 0))
	for to, want := range map[string]bool{"there": true, "here": false} {
		s, err := ForConsumer(append(argument(sql, "p.to = '"+to+"'"),
			argument(jms, "JMSType = 'invoice' AND JMSMessageID = 'ID:AMQP_ULONG:7' AND JMSPriority = 4 AND JMSDeliveryMode = 'NON_PERSISTENT'")...))
		if err != nil || s.Matches(header, 0) != want {
			t.Errorf("to %s: want %t: %v", to, want, err)
		}
	}
}

func TestBlankSelectorIsNone(t *testing.T) {
	if s, err := ForConsumer(argument(jms, " ")); s != nil || err != nil {
		t.Error(s, err)
	}
	if Check(amqp.Table{{Key: jms, Value: amqp.Long(1)}}) == nil {
		t.Error("a number is accepted")
	}
}

// A message is too large for 0-9-1 with 20,000 properties.
func TestLargeMessages_AreReadOnce(t *testing.T) {
	for _, count := range []int{100, 20_000} {
		properties := amqp10.Map{"twice", "first", "twice", "second"}
		for i := range count {
			properties = append(properties, fmt.Sprint("p", i), uint32(i))
		}
		sections := amqp10.Append(amqp10.AppendDescriptor(nil, amqp10.SectionAnnotations), amqp10.Map{amqp10.Symbol(typeAnnotation), "t"})
		sections = amqp10.Append(amqp10.AppendDescriptor(sections, amqp10.SectionApplication), properties)
		header := storedForm(t, amqp10.Append(amqp10.AppendDescriptor(sections, amqp10.SectionData), []byte("body")))
		for source, want := range map[string]bool{"p99 = 99 AND twice = 'first' AND JMSType = 't'": true, "p99 = p98": false} {
			s, err := ForConsumer(argument(jms, strings.Repeat("none OR ", 400)+source))
			if err != nil {
				t.Fatal(err)
			}
			var m subject
			m.readStored(header)
			if s.test(&m) != want || m.slots == nil {
				t.Errorf("%s with %d properties: want %t from slots", source, count, want)
			}
		}
	}
}

func TestMemory_CoversTheHeap(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, repeated := range []string{"a OR ", "1+", "--a*", "a LIKE '%_%_' OR ", "a IN ('','','') OR ", "1=1or "} {
		arguments := argument(jms, strings.Repeat(repeated, 4000/len(repeated))+"a = 1")
		kept, before := make([]*Selector, 10), heap()
		for i := range kept {
			kept[i], _ = ForConsumer(arguments)
		}
		each := (heap() - before) / int64(len(kept))
		if kept[0] == nil || each > Memory(arguments) {
			t.Errorf("%q takes %d bytes, and counts as %d", repeated, each, Memory(arguments))
		}
	}
}

func FuzzSelector(f *testing.F) {
	for _, c := range cases {
		for i, source := range c.pass {
			f.Add(source, [][]byte{basic, encoded}[i%2])
		}
	}
	f.Fuzz(func(_ *testing.T, source string, message []byte) {
		for _, l := range languages {
			if s, _ := ForBinding(argument(l.argument, source)); s != nil {
				s.Matches(message, now)
				s.MatchesEncoded(message, now)
			}
		}
	})
}

func FuzzLike(f *testing.F) {
	f.Add("a%b_b%_c", "abbab\néc")
	f.Add("%aa%aa", "aaa")
	f.Add("%é_\U0001F600%_", strings.Repeat("é", 500)+"\U0001F600x")
	f.Add("%i_b%", "iéab")
	f.Add("%a"+strings.Repeat("_", 62)+"b%", "xa"+strings.Repeat("\U0001F600", 62)+"b")
	f.Fuzz(func(t *testing.T, source, s string) {
		n, err := like(nil, source, value{})
		if err != nil || !utf8.ValidString(source) || !utf8.ValidString(s) {
			return
		}
		same := regexp.MustCompile(`(?s)^` + strings.NewReplacer("%", ".*", "_", ".").Replace(regexp.QuoteMeta(source)) + `$`)
		if got := n.pattern.matches(s); got != same.MatchString(s) {
			t.Errorf("%q LIKE %q is %t", s, source, got)
		}
	})
}

func BenchmarkMatches(b *testing.B) {
	s, _ := ForConsumer(argument(jms, "n > 1 AND f = 2"))
	for name, header := range map[string][]byte{"0-9-1": basic, "1.0": storedForm(b, encoded)} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				s.Matches(header, now)
			}
		})
	}
}

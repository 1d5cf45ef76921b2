package selector

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
)

func TestSet_AgreesWithTestingEach(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 0))
	pool := []*Selector{nil}
	add := func(language, source string) {
		s, err := ForBinding(argument(language, source))
		if err != nil {
			t.Fatal(source, err)
		}
		pool = append(pool, s)
	}
	for _, c := range cases {
		for _, source := range slices.Concat(c.pass, c.fail) {
			add(c.language, source)
		}
	}
	parts := []string{"n = 5", "0 = n", "n IN (-1, 5, 5.0)", "n = f", "f = 1.5", "yes", "NOT yes", "color = 'red'", "JMSType = 'red'", "n > 0", "n = 9223372036854775806"}
	part := func() string { return parts[r.IntN(len(parts))] }
	for range 100 {
		add(jms, part())
		add(jms, fmt.Sprintf("%s AND (%s OR %s)", part(), part(), part()))
		add(jms, fmt.Sprintf("%s OR %s AND %s OR %s", part(), part(), part(), part()))
	}
	names := []string{"n", "f", "yes", "color", "JMSType"}
	values := []amqp.Value{
		amqp.Byte(5), amqp.Double(5), amqp.Long(-1), amqp.Double(math.Copysign(0, -1)), amqp.Float(1.5), amqp.Long(math.MaxInt64),
		amqp.Bool(true), amqp.LongStr("red"), amqp.Void(), amqp.LongStr(strings.Repeat("x", fewBytes)),
	}
	var set Set[int]
	var owners []int
	stored := storedForm(t, encoded)
	for step := range 3000 {
		if len(owners) > r.IntN(60) {
			i := r.IntN(len(owners))
			set.Remove(owners[i])
			owners = slices.Delete(owners, i, i+1)
		} else if owner := r.IntN(len(pool)); !slices.Contains(owners, owner) {
			set.Add(owner, pool[owner])
			owners = append(owners, owner)
		}
		var p amqp.PropertyList
		for range r.IntN(8) {
			p.Headers = append(p.Headers, amqp.Field{Key: names[r.IntN(len(names))], Value: values[r.IntN(len(values))]})
		}
		for _, header := range [][]byte{basic, stored, amqp.AppendHeaderPayload(nil, 0, &p)} {
			want := slices.DeleteFunc(slices.Clone(owners), func(i int) bool { return pool[i] != nil && !pool[i].Matches(header, now) })
			if !slices.EqualFunc(set.Match(nil, header, now), want, func(m *Member[int], i int) bool { return m.Owner == i }) {
				t.Fatalf("step %d: the matches of %q are not %v", step, header, want)
			}
			for _, i := range want {
				checkProbe(t, pool[i], header)
			}
		}
	}
	for _, owner := range owners {
		set.Remove(owner)
	}
	if len(set.byFact) > 0 {
		t.Errorf("an empty set has %d facts", len(set.byFact))
	}
}

func TestSet_TestsFewOfMany(t *testing.T) {
	for _, form := range []string{"n = %d", "-%d = n", "color = 'red' AND n = %d AND f > 1", "n IN (%d, 0.5) OR s = 'a'", "JMSMessageID = 'm%d'", "flag%d"} {
		var set Set[int]
		for i := range 500 {
			s, _ := ForConsumer(argument(jms, fmt.Sprintf(form, i)))
			set.Add(i, s)
		}
		var m subject
		m.readStored(basic)
		list := set.candidates(nil, &m)
		allocations := testing.AllocsPerRun(1, func() { set.Match(list, basic, now) })
		if len(list) > 2 || allocations > 0 {
			t.Errorf("%s: %d candidates, %v allocations", form, len(list), allocations)
		}
	}
}

// checkProbe checks that the probe of s, which may be nil, does not rule out a message that passes s.
func checkProbe(t *testing.T, s *Selector, header []byte) {
	t.Helper()
	if s == nil {
		return
	}
	p := s.Probe()
	if p != nil && !slices.Contains(p.Wanted(), p.Hash(header)) {
		t.Fatalf("the probe of %s rules out %q", s.Key(), header)
	}
}

func TestProbe_RulesOutOtherValues(t *testing.T) {
	for _, source := range []string{"JMSCorrelationID = 'other'", "n IN (70, 71) AND f > 1", "color = 'a' OR color = 'b'"} {
		s, _ := ForConsumer(argument(jms, source))
		p := s.Probe()
		if p == nil || slices.Contains(p.Wanted(), p.Hash(basic)) {
			t.Errorf("%s has the probe %+v", source, p)
		}
	}
}

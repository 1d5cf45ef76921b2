package spent

import (
	"bytes"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/message"
)

// headerWith returns a content header with one header.
func headerWith(key string, v amqp.Value) []byte {
	empty := amqp.AppendHeaderPayload(nil, 0, &amqp.PropertyList{})
	return message.EditHeaders(empty, func(t amqp.Table) amqp.Table { return t.With(key, v) })
}

// The words are stored with messages and sent to other brokers, so they must not change.
func TestIn(t *testing.T) {
	for _, c := range []struct {
		key   string
		value amqp.Value
		want  Set
	}{
		{"x-spent", amqp.LongStr("delay"), Delay},
		{"x-spent", amqp.LongStr("rolled-back"), RolledBack},
		{"x-spent", amqp.LongStr(" committed  unknown key "), Committed | Key},
		{"x-spent", amqp.LongStr("delayed keys"), 0},
		{"x-spent", amqp.Long(1), 0},
		{"x-spent-not", amqp.LongStr("delay"), 0},
		{"other", amqp.LongStr("x-spent delay"), 0},
	} {
		headers := message.Properties(headerWith(c.key, c.value)).Headers
		if got := In(headers); got != c.want {
			t.Errorf("%s=%v: got %04b, want %04b", c.key, c.value, got, c.want)
		}
		if n := testing.AllocsPerRun(10, func() { In(headers) }); n != 0 {
			t.Errorf("%s=%v: %v allocations", c.key, c.value, n)
		}
	}
}

func TestAdd_MakesTheUnionAndKeepsOtherHeaders(t *testing.T) {
	const sets = Set(1 << len(words))
	plain := headerWith("other", amqp.Long(7))
	for a := range sets {
		for b := range sets {
			header := Add(Add(plain, a), b)
			if got := In(message.Properties(header).Headers); got != a|b {
				t.Errorf("%04b and %04b make %04b", a, b, got)
			}
			if rest := message.WithoutHeader(header, Header); !bytes.Equal(rest, plain) {
				t.Errorf("%04b and %04b leave %q of %q", a, b, rest, plain)
			}
		}
	}
}

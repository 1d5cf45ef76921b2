package mover

import (
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

func TestStreamTail(t *testing.T) {
	begins := func(offset int64) amqp.Table { return amqp.Table{headerSourceOffset: offset, headerBatch: int64(1)} }
	follows := func(offset int64) amqp.Table { return amqp.Table{headerSourceOffset: offset} }
	for name, c := range map[string]struct {
		headers           []amqp.Table
		next              uint64 // 0 if no batch counts
		atOrigin, foreign bool
	}{
		"a copy at the offset of the original": {headers: []amqp.Table{begins(0), follows(1)}, next: 2},
		"a batch with a gap":                   {headers: []amqp.Table{begins(5), follows(6), follows(8), follows(9)}, next: 7},
		"a batch without its first message":    {headers: []amqp.Table{begins(5), follows(7), follows(8)}, next: 6},
		"a gap on the source":                  {headers: []amqp.Table{begins(5), begins(1 << 40)}, next: 1<<40 + 1},
		"a copy that has begun again":          {headers: []amqp.Table{begins(5), begins(0)}, next: 1},
		"only the end of a batch":              {headers: []amqp.Table{follows(6)}},
		"the original":                         {headers: []amqp.Table{nil, nil}, atOrigin: true},
		"the original has grown":               {headers: []amqp.Table{nil, nil, nil}, atOrigin: true, foreign: true},
		"a batch behind the original":          {headers: []amqp.Table{nil, nil, begins(2)}, next: 3},
	} {
		tail := &streamTail{originEnd: 2, imported: &amqp.Delivery{}}
		for offset, headers := range c.headers {
			tail.add(uint64(offset), &amqp.Delivery{Headers: headers})
		}
		if tail.next != c.next || tail.atOrigin != c.atOrigin || tail.foreign != c.foreign {
			t.Errorf("%s: got %+v", name, tail)
		}
	}
}

package meta

import (
	"testing"

	"amqpd/amqp"
)

func TestArgumentsReplaceAll(t *testing.T) {
	s := New()
	apply(t, s, PutVhost{Vhost: Vhost{Name: "v"}})
	apply(t, s, PutQueue{Queue: Queue{Vhost: "v", Name: "q", Kind: "classic", Arguments: amqp.Table{{Key: "a", Value: amqp.Long(1)}}}})
	for _, want := range []amqp.Table{{{Key: "b", Value: amqp.Long(2)}}, {}} {
		c, err := Decode(Encode(SetQueueArguments{Vhost: "v", Name: "q", Arguments: want}))
		if err != nil {
			t.Fatal(err)
		}
		apply(t, s, c)
		if q, _ := s.View().Queue("v", "q"); !q.Arguments.Equal(want) {
			t.Errorf("the arguments are %v, want %v", q.Arguments, want)
		}
	}
}

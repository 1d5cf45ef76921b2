package exchange

import (
	"errors"
	"reflect"
	"testing"
)

func TestExplain(t *testing.T) {
	r := NewRouter()
	r.Put(Exchange{Name: "later", Type: DelayedMessage, Arguments: args("x-delayed-type", "topic")})
	r.Put(Exchange{Name: "exact", Type: Direct, Alternate: "dice"})
	r.Put(Exchange{Name: "dice", Type: Random})
	for _, b := range []Binding{
		{Source: "later", Destination: "a", To: ToQueue, Key: "other"},
		{Source: "later", Destination: "a", To: ToQueue, Key: "*.b"},
		{Source: "later", Destination: "exact", To: ToExchange, Key: "#"},
		{Source: "dice", Destination: "b", To: ToQueue},
		{Source: "dice", Destination: "later", To: ToExchange},
	} {
		mustBind(t, r, b)
	}
	got, err := r.Explain("later", &Message{Key: []byte("a.b"), Headers: raw(args("x-delay", "500"))})
	want := []Step{
		{Exchange: "later", Type: Topic, Delay: 500, Matches: []Match{{"a", ToQueue, "*.b"}, {"exact", ToExchange, "#"}}},
		{Exchange: "exact", Type: Direct, Alternate: "dice"},
		{Exchange: "dice", Type: Random, Random: true, Matches: []Match{{"b", ToQueue, ""}, {"later", ToExchange, ""}}},
	}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	if _, err := r.Explain("none", key("")); !errors.Is(err, ErrNoExchange) {
		t.Errorf("a missing exchange gives %v", err)
	}
	mustVerify(t, r)
}

// A question must not end the hint that no message has ever matched a binding.
func TestExplain_MarksNoBindingAsMatched(t *testing.T) {
	r := NewRouter()
	r.Put(Exchange{Name: "x", Type: Fanout})
	mustBind(t, r, Binding{Source: "x", Destination: "q", To: ToQueue})
	steps, err := r.Explain("x", key(""))
	if err != nil || len(steps[0].Matches) != 1 {
		t.Fatalf("got %+v, %v", steps, err)
	}
	if r.exchanges["x"].match.(*fanout).all.matched.Load() {
		t.Error("the binding counts as matched")
	}
}

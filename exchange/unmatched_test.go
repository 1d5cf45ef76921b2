package exchange

import (
	"slices"
	"testing"
)

func TestRouter_UnmatchedKeys(t *testing.T) {
	for kind, want := range map[string][]string{"topic": {"odrer.new"}, "direct": {"#", "odrer.new", "order.*"}, "fanout": nil} {
		r := NewRouter()
		r.Put(Exchange{Name: "x", Type: kind})
		for _, key := range []string{"#", "order.*", "order.new", "odrer.new"} {
			mustBind(t, r, Binding{Source: "x", Destination: "q", To: ToQueue, Key: key})
			mustBind(t, r, Binding{Source: "x", Destination: "other", To: ToQueue, Key: key})
		}
		routed(t, r, "x", &Message{Key: []byte("order.new")})
		if got := r.UnmatchedKeys("x"); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", kind, got, want)
		}
	}
}

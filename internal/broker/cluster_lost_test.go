package broker

import (
	"testing"

	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/cluster/meta"
)

func TestDescribe_NamesNodes(t *testing.T) {
	t.Parallel()
	s := meta.New()
	if _, err := s.Apply(meta.RegisterNode{ID: "ID", Name: "amqpd@a", Process: 1}); err != nil {
		t.Fatal(err)
	}
	for want, commands := range map[string][]meta.Command{
		"amqpd@a": {meta.DrainNode{ID: "ID"}, meta.ForgetNode{ID: "ID"}},
		"ID":      {meta.DeleteUser{Name: "ID"}},
	} {
		for _, c := range commands {
			if got := defs.Describe(c, s.View()).Object; got != want {
				t.Errorf("%T is about %q, want %q", c, got, want)
			}
		}
	}
}

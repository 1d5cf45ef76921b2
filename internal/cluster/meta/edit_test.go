package meta

import (
	"errors"
	"slices"
	"testing"
)

// A new kind of record is kept in the bin, unless somebody decides that the cluster keeps it only for itself.
func TestEdits_EveryKindOfRecordIsDecided(t *testing.T) {
	for kind := range loaders {
		isDefinition := finders[kind] != nil || kind == "binding"
		if isDefinition == ownKinds[kind] {
			t.Errorf("the records %q need either a finder and a case in DefinitionOf, or a place in ownKinds", kind)
		}
	}
}

func TestEdits(t *testing.T) {
	const odd = "a/b%2F \x7f"
	s := New()
	apply := func(c Command) (kinds []string) {
		t.Helper()
		before := s.View()
		result, err := s.Apply(c)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range result.Edits(before, s.View()) {
			if e.Was.Put != nil {
				kinds = append(kinds, e.Was.Kind+" "+e.Was.Name)
			}
		}
		if len(kinds) > 0 && !result.MayLose() {
			t.Errorf("%+v has lost %q, but its result denies that", c, kinds)
		}
		return kinds
	}
	queue := Queue{Vhost: odd, Name: odd, Durable: true}
	for _, step := range []struct {
		c    Command
		lost []string
	}{
		{PutVhost{Vhost{Name: odd}}, nil},
		{PutQueue{Queue: queue}, nil},
		{Bind{Binding{Vhost: odd, Source: "amq.topic", DestinationType: "queue", Destination: odd, Key: NullKey}}, nil},
		{queue.Pause(true), nil},
		{PutUser{User{Name: odd, PasswordHash: "a"}}, nil},
		{PutUser{User{Name: odd, PasswordHash: "b"}}, nil},
		{PutUserLimit{odd, Limit{MaxChannels, 1}}, []string{"user " + odd}},
		{PutParameter{Parameter{odd, "c", odd, []byte(`{"a":1,"b":2}`)}}, nil},
		{PutParameter{Parameter{odd, "c", odd, []byte(`{ "b":2, "a":1 }`)}}, nil},
		{RecordRestoring(true), nil},
		{RecordRestoring(false), nil},
		{DeleteQueue{Vhost: odd, Name: odd}, []string{"queue " + odd, "binding " + odd}},
		{DeleteVhost{odd}, []string{"vhost " + odd, "parameter " + odd}},
	} {
		if lost := apply(step.c); !slices.Equal(lost, step.lost) {
			t.Errorf("%+v has lost %q; want %q", step.c, lost, step.lost)
		}
	}
}

func TestExpect_RefusesItsBatchAfterALaterChange(t *testing.T) {
	s := New()
	old, later := Define(PutUser{User{Name: "u"}}), Define(PutUser{User{Name: "u", Tags: []string{"management"}}})
	for i, step := range []struct {
		c    Command
		want error
	}{
		{Merge{[]Command{Expect{Key: old.Key}, old.Put}}, nil},
		{Merge{[]Command{Expect{Key: old.Key}, later.Put}}, ErrChanged},
		{Merge{[]Command{Expect{old.Key, old.Sum()}, later.Put}}, nil},
		{Merge{[]Command{Expect{old.Key, old.Sum()}, old.Put}}, ErrChanged},
	} {
		if _, err := s.Apply(step.c); !errors.Is(err, step.want) {
			t.Errorf("step %d: %v; want %v", i, err, step.want)
		}
	}
	if u, _ := s.View().User("u"); len(u.Tags) != 1 {
		t.Errorf("the user is %+v", u)
	}
}

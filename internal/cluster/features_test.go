package cluster

import (
	"slices"
	"testing"
)

func TestFeatures_TravelInTheVersion(t *testing.T) {
	for _, want := range [][]string{nil, {"a"}, {"a", "b-c"}} {
		version, features := registration{Version: withFeatures("1.2.3+dirty", want)}.release()
		if version != "1.2.3+dirty" || !slices.Equal(features, want) {
			t.Errorf("%q came back as version %q with features %q", want, version, features)
		}
	}
}

func TestFeatures_NeedEveryRegisteredMember(t *testing.T) {
	members := []Member{
		{Name: "new", Present: true, Features: []string{"a", "b"}},
		{Name: "old and down", Features: []string{"a"}},
		{ID: "still joining"},
	}
	if got := Lacking(members, "a"); got != nil {
		t.Errorf("a is kept off by %q", got)
	}
	if got := Lacking(members, "b"); !slices.Equal(got, []string{"old and down"}) {
		t.Errorf("b is kept off by %q", got)
	}
}

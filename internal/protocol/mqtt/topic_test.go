package mqtt

import (
	"strings"
	"testing"

	"amqpd/internal/protocol"
)

func TestRoutingKeys(t *testing.T) {
	for _, c := range []struct {
		server             Server
		topic, key, normal string
	}{
		{Server{}, "a/b", "a.b", "a/b"},
		{Server{}, "/a//", ".a..", "/a//"},
		{Server{}, "a/b.c", "a.b.c", "a/b/c"},
		{Server{ExactTopics: true}, "a/b.c", "a.b/c", "a/b.c"},
		{Server{}, "spBv1.0/g", "spBv1.0.g", "spBv1/0/g"},
		{Server{Sparkplug: true}, "spBv1.0/g", "spBv1___0.g", "spBv1.0/g"},
		{Server{Sparkplug: true}, "spAv10.22/#", "spAv10___22.#", "spAv10.22/#"},
		{Server{Sparkplug: true}, "spBv.0/g", "spBv.0.g", "spBv/0/g"},
		{Server{Sparkplug: true}, "spBv1.0", "spBv1.0", "spBv1/0"},
	} {
		key, normal := string(c.server.appendKey(nil, []byte(c.topic))), c.server.normal([]byte(c.topic))
		if key != c.key || normal != c.normal {
			t.Errorf("%s has the key %s and comes back as %s; want %s and %s", c.topic, key, normal, c.key, c.normal)
		}
	}
}

func TestSubscriptionOf_NeedsAFilterWithTheKey(t *testing.T) {
	for _, c := range []struct {
		server      Server
		key, filter string // no filter has the key if filter is empty
	}{
		{Server{}, "*.a.*.*", "+/a/+/+"},
		{Server{}, "a*.*b.**.#", "a*/*b/**/#"},
		{Server{}, "", ""},
		{Server{}, "a.+", ""},
		{Server{}, "#.a", ""},
		{Server{}, "a#", ""},
		{Server{}, "a/b", ""},
		{Server{ExactTopics: true}, "a/*.*", "a.*/+"},
		{Server{Sparkplug: true}, "spBv1___0.*", "spBv1.0/+"},
		{Server{Sparkplug: true, ExactTopics: true}, "spBv1/0.g", ""},
		{Server{}, strings.Repeat("*.", maxKey) + "a", strings.Repeat("+/", maxKey) + "a"},
	} {
		filter := ""
		if s := c.server.subscriptionOf(protocol.Binding{Key: c.key}, 1); s != nil {
			filter = s.filter
		}
		if filter != c.filter {
			t.Errorf("the key %q has the filter %q, want %q", c.key, filter, c.filter)
		}
	}
}

func TestSubscriptionOf_AllocatesOnlyItsResult(t *testing.T) {
	s, b := new(Server), protocol.Binding{Key: "site.the-long-name-of-a-device.*.temperature"}
	if n := testing.AllocsPerRun(10, func() { s.subscriptionOf(b, 1) }); n > 2 {
		t.Errorf("%v allocations, want one for the subscription and one for its filter", n)
	}
}

// matchesByLevel is the standard's definition.
func matchesByLevel(filter, topic string) bool {
	want, have := strings.Split(filter, "/"), strings.Split(topic, "/")
	if topic[0] == '$' && hasWildcard(want[0]) {
		return false
	}
	for i, level := range want {
		if level == "#" {
			return true
		}
		if i == len(have) || level != "+" && level != have[i] {
			return false
		}
	}
	return len(want) == len(have)
}

func TestMatches(t *testing.T) {
	names := []string{""}
	for i := 0; len(names[i]) < 5; i++ {
		for _, c := range "a$/+#" {
			names = append(names, names[i]+string(c))
		}
	}
	for _, filter := range names {
		if !validFilter(filter) {
			continue
		}
		for _, topic := range names {
			if !validTopic([]byte(topic)) {
				continue
			}
			got, want := matches(filter, topic), matchesByLevel(filter, topic)
			if got != want || want && !strings.HasPrefix(topic, literalPrefix(filter)) {
				t.Fatalf("%q and %q: got %v with the prefix %q, want %v", filter, topic, got, literalPrefix(filter), want)
			}
		}
	}
}

func TestQueueNamesDiffer(t *testing.T) {
	long := strings.Repeat("é", 200)
	seen := map[string]bool{}
	for _, id := range []string{"a", "a\n", "\na", long, long + "x", "x" + long} {
		name := queueName(id, "qos1")
		if seen[name] || len(name) > maxKey || !validText([]byte(name)) || strings.Contains(name, "\n") {
			t.Errorf("%q has the queue %q", id, name)
		}
		seen[name] = true
	}
}

package meta

import (
	"slices"
	"testing"

	"amqpd/internal/policy"
)

// TestReads calls each read method on an existing and on a missing virtual host.
func TestReads(t *testing.T) {
	s := New()
	for _, c := range First("c", "id", "hash", HashSHA256) {
		apply(t, s, c)
	}
	apply(t, s, PutTopicPermission{TopicPermission{User: "guest", Vhost: "/", Exchange: "amq.topic", Read: "r"}})
	apply(t, s, PutTopicPermission{TopicPermission{User: "guest", Vhost: "/", Exchange: "other", Read: "o"}})
	apply(t, s, PutParameter{Parameter{"/", "shovel", "s", []byte(`1`)}})
	apply(t, s, PutQueue{Queue: Queue{Vhost: "/", Name: "q"}})
	apply(t, s, Bind{Binding{Vhost: "/", Source: "amq.topic", DestinationType: "queue", Destination: "q"}})
	for i, name := range []string{"low", "high", "also-high"} {
		p := Policy{Vhost: "/", Name: name, Priority: min(i, 1), Definition: policy.Definition{"expires": int64(1)}}
		apply(t, s, PutPolicy{Policy: p})
		apply(t, s, PutPolicy{Policy: p, Operator: true})
	}
	for _, vhost := range []string{"/", "missing"} {
		there := vhost == "/"
		found := map[string]bool{}
		_, found["Vhost"] = s.View().Vhost(vhost)
		_, found["Permission"] = s.Permission("guest", vhost)
		_, found["TopicPermission"] = s.View().TopicPermission("guest", vhost, "amq.topic")
		_, found["Exchange"] = s.Exchange(vhost, "")
		_, found["Queue"] = s.Queue(vhost, "q")
		_, found["Policy"] = s.View().Policy(vhost, "high")
		_, found["OperatorPolicy"] = s.View().OperatorPolicy(vhost, "high")
		_, found["Parameter"] = s.View().Parameter(vhost, "shovel", "s")
		for what, is := range found {
			if is != there {
				t.Errorf("%s in %q: %v", what, vhost, is)
			}
		}
		one := 0
		if there {
			one = 1
		}
		for what, got := range map[string]int{
			"Permissions":           count(s.View().Permissions(vhost)),
			"TopicPermissions":      count(s.TopicPermissions("guest", vhost)) / 2,
			"VhostTopicPermissions": count(s.View().VhostTopicPermissions(vhost)) / 2,
			"Exchanges":             count(s.View().Exchanges(vhost)) / len(predeclared),
			"ExchangesFrom":         count(s.View().ExchangesFrom(vhost, "amq.topic")),
			"Queues":                count(s.Queues(vhost)),
			"QueueCount":            s.View().QueueCount(vhost),
			"Bindings":              count(s.Bindings(vhost)),
			"BindingsFrom":          count(s.View().BindingsFrom(vhost, "amq.topic")),
			"BindingsTo":            count(s.BindingsTo(vhost, "queue", "q")),
			"Parameters":            count(s.View().Parameters(vhost)),
			"Policies":              len(s.Policies(vhost)) / 3,
			"OperatorPolicies":      len(s.View().OperatorPolicies(vhost)) / 3,
			"RuntimeParameters":     count(s.View().RuntimeParameters(vhost)) / 4,
		} {
			if got != one {
				t.Errorf("%s in %q: %d", what, vhost, got)
			}
		}
	}
	var order []string
	for _, p := range s.Policies("/") {
		order = append(order, p.Name)
	}
	if !slices.Equal(order, []string{"high", "also-high", "low"}) {
		t.Errorf("policies in the order %q", order)
	}
	if p, ok := s.View().TopicPermission("guest", "/", "other"); !ok || p.Read != "o" {
		t.Errorf("topic permission for other: %+v", p)
	}
	if p, ok := s.View().GlobalParameter(ClusterName); !ok || string(p.Value) != `"c"` {
		t.Errorf("cluster name: %+v", p)
	}
	want := Counts{Vhosts: 1, Users: 1, Exchanges: len(predeclared), Queues: 1, Bindings: 1}
	if got := s.View().Counts(); got != want {
		t.Errorf("counts %+v, want %+v", got, want)
	}
}

package migrate

import (
	"slices"
	"testing"

	"amqpd/test/internal/must"
)

func TestPlan_KeepsWhatTheTargetHasChanged(t *testing.T) {
	p := startNodes(t).pair(t)
	p.source.policy("policies", "cap", 0, object{"max-length": 10})
	p.source.ask("PUT", "vhosts/{}", object{"description": "the shop", "tags": "eu"}, nil)
	for _, user := range []string{"app", "leaver"} {
		p.source.ask("PUT", "users/"+user, object{"password": "old", "tags": ""}, nil)
		t.Cleanup(func() { p.source.ask("DELETE", "users/"+user, nil, nil) })
	}
	p.source.fill("q", false, nil, numbered(5))
	p.source.fill("gone", false, nil, nil)
	p.expect(0, nil, "2 queues", "max-length 10, policy 'cap'", "Every queue on the target has the policy")
	var vhost struct {
		Description string
		Tags        []string
	}
	p.target.ask("GET", "vhosts/{}", nil, &vhost)
	if vhost.Description != "the shop" || !slices.Equal(vhost.Tags, []string{"eu"}) {
		t.Errorf("the virtual host has arrived as %+v", vhost)
	}

	p.target.policy("policies", "cap", 0, object{"max-length": 100})
	p.target.fill("q", false, nil, numbered(25))
	p.target.ask("PUT", "users/app", object{"password": "new", "tags": ""}, nil)
	p.target.ask("DELETE", "users/leaver", nil, nil)
	p.target.ask("DELETE", "queues/{}/gone", nil, nil)
	definitions := func() (all object) {
		p.target.ask("GET", "definitions", nil, &all)
		return all
	}
	changed := definitions()
	p.expect(0, nil, "keep    user 'app'", "user 'leaver' deleted", "keep    policy 'cap'")
	p.source.fill("gone", false, nil, numbered(1))
	p.expect(69, nil, "'gone'", "--overwrite declares it again")
	for _, flags := range [][]string{{"--overwrite"}, {"--overwrite", "--dry-run"}} {
		p.expect(65, flags, "queue 'q'", "max-length would be 10, with 30 messages", "Nothing was changed")
	}
	must.Equal(t, definitions(), changed)
	must.Equal(t, p.target.length("q"), 30)

	p.expect(0, []string{"--overwrite", "--discard"}, "max-length 100 -> 10")
	must.Equal(t, p.target.drain("gone"), numbered(1))
	must.Equal(t, p.target.length("q"), 10)
}

func TestPlan_NamesAQueueWithAnotherPolicy(t *testing.T) {
	p := startNodes(t).pair(t)
	p.source.policy("policies", "old", 0, object{"max-length": 10})
	p.target.policy("policies", "own", 1, object{"max-length": 20})
	p.source.fill("q", false, nil, numbered(1))
	p.expect(0, nil, "queue 'q'", "the policy is 'old' on the source, and 'own' on the target")
}

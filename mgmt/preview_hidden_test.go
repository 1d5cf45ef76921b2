package mgmt

import "testing"

// Mirroring must not cost a queue its dead-letter exchange, although a quorum queue ignores a policy that mirrors.
func TestPreview_MirroringBesideAQuorumQueue(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.declareAll("", "jobs.classic", "graveyard")
	n.declareAll(`"x-queue-type":"quorum"`, "jobs.quorum")
	n.want(201, "", "POST", "/api/bindings/%2F/e/amq.fanout/q/graveyard", `{}`)
	n.want(201, "", "PUT", "/api/policies/%2F/retry", `{"pattern":"^jobs","definition":{"dead-letter-exchange":"amq.fanout"}}`)
	for _, c := range []struct{ name, definition, kind, fixed string }{
		{"ha", `{"ha-mode":"all"}`, "copy_keys", "ha"},   // it loses the tie
		{"zha", `{"ha-mode":"all"}`, "copy_keys", "zha"}, // it wins the tie
		{"retry", `{"ha-mode":"all","dead-letter-exchange":"amq.fanout"}`, "second_policy", "retry-mirrored"},
	} {
		fixes := n.wholePreview("/policies/%2F/"+c.name, `{"pattern":"^jobs","definition":`+c.definition+`}`, 100).Fixes
		if len(fixes) == 0 || fixes[0].Kind != c.kind || fixes[0].Policy.Name != c.fixed {
			t.Fatalf("%s has the fixes %+v", c.name, fixes)
		}
		path, body := "/policies/%2F/"+c.fixed, asJSON(fixes[0].Policy)
		if fixed := n.wholePreview(path, body, 100); len(fixed.Warnings)+len(fixed.Fixes) > 0 {
			t.Errorf("%s still has the warnings %q and the fixes %+v", c.fixed, fixed.Warnings, fixed.Fixes)
		}
		n.want(201, "", "PUT", "/api"+path, body)
		n.shows("jobs.classic", "effective_policy_definition", `{"dead-letter-exchange":"amq.fanout","ha-mode":"all"}`)
		n.shows("jobs.quorum", "effective_policy_definition", `{"dead-letter-exchange":"amq.fanout"}`)
		n.want(204, "", "DELETE", "/api"+path, "")
	}
}

func TestPreview_CopiedKeysReachOtherQueues(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.declareAll("", "orders.eu", "orders")
	n.want(201, "", "PUT", "/api/policies/%2F/ttl", ordersTTL)
	n.wantSaid("/policies/%2F/wide", `{"pattern":"^orders","definition":{"consumer-timeout":60000}}`, copyTTL+" 1 other object will get these keys too.")
}

func TestPreview_KeysWithoutEffect(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.declareAll("", "plain")
	n.declareAll(`"x-max-priority":5`, "ranked")
	for _, path := range []string{"/policies/%2F/fair", "/operator-policies/%2F/fair"} {
		n.wantSaid(path, `{"pattern":"^(plain|ranked)$","definition":{"fair-by":"tenant"}}`,
			"idle_key: fair-by will have no effect on ranked. It cannot be combined with x-max-priority, since both decide which message goes next.")
	}
	n.wantSaid("/policies/%2F/fair", `{"pattern":"^plain$","definition":{"fair-max-unacked":2}}`,
		"idle_key: fair-max-unacked will have no effect on plain. It needs fair-by.")
}

package migrate

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"amqpd/amqp"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/migrate/mover"
	"amqpd/internal/definitions/document"
	"amqpd/internal/policy"
)

// This file has what differs for a target that refuses changes of operator policies, as hosted RabbitMQs do.

// refusesOperatorPolicies asks with an empty operator policy, which no broker stores. The overview's field
// is_op_policy_updating_enabled would not do: older versions lack it, and amqpd exempts its control socket.
func refusesOperatorPolicies(ctx context.Context, n *nodeclient.Client) bool {
	err := n.Do(ctx, http.MethodPut, nodeclient.Path(policyKinds[1], "/", probeKey), object{}, nil)
	return nodeclient.HasStatus(err, http.StatusMethodNotAllowed)
}

// warnOfLocked names an operator policy that is not copied, unless the target's definitions have the same one.
func (m *migration) warnOfLocked(item map[string]any, present object) {
	same := func(other map[string]any) bool {
		return other["component"] == item["component"] && itemKey(other, "name") == itemKey(item, "name") && reflect.DeepEqual(other["value"], item["value"])
	}
	if !slices.ContainsFunc(document.Items(present, "parameters"), same) {
		m.warn("operator policy '%s' in vhost '%s' is left out, because the target refuses changes of operator policies", item["name"], item["vhost"])
	}
}

// checkCheckpoint fails if an operator policy that admit cannot displace could drop or refuse a queue's checkpoint.
func (m *migration) checkCheckpoint(key queueKey) error {
	if !m.policiesLocked {
		return nil
	}
	for _, p := range m.to.queueCandidates(1, &listedQueue{Vhost: key.vhost, Name: key.name, lacksStatistics: true}, "") {
		s, _ := policy.ResolveIn(m.to.generation.Number, policy.Classic, amqp.Table{}, nil, p)
		if p != nil && (s.MessageTTL >= 0 || s.Expires >= 0 || s.MaxLength == 0 || s.Overflow != policy.DropHead) {
			return fmt.Errorf("the operator policy '%s' on the target could drop the record of its progress, and the target refuses changes of "+
				"operator policies; have the queues '%s*' exempted from that policy, or lift "+
				"management.restrictions.operator_policy_changes.disabled", p.Name, mover.MarkPrefix)
		}
	}
	return nil
}

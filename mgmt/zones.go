package mgmt

import (
	"fmt"
	"strings"

	"amqpd/mgmt/findings"
	"amqpd/mgmt/nodes"
)

// zoneSummary describes a zone and the effect of its loss.
func zoneSummary(z *nodes.Zone) object {
	return obj(m("name", str(z.Name)), m("nodes", strs(z.Nodes)), m("loses_majority", boolean(z.LosesMajority)),
		m("replicated_queues_stopped", integer(len(z.Stopped))), m("unreplicated_queues_stopped", integer(z.Unreplicated)),
		m("impact", str(findings.ZoneImpact(z))))
}

// zoneSummaries returns the zones for GET /api/cluster.
func (c *call) zoneSummaries(members []nodes.Standing) value {
	var all []value
	for _, z := range nodes.Zones(c.view(), members) {
		all = append(all, of(zoneSummary(&z)))
	}
	return list(all...)
}

// getZoneHealth handles GET /api/health/checks/zone-loss.
func getZoneHealth(c *call) error {
	var all []value
	var reasons []string
	for _, z := range nodes.Zones(c.view(), nodes.Standings(c.s.broker).Nodes) {
		all = append(all, of(append(zoneSummary(&z), m("queues", c.someQueues(z.Stopped)))))
		if z.Critical() {
			reasons = append(reasons, describeLoss(&z))
		}
	}
	if reasons != nil {
		return c.unhealthy(strings.Join(reasons, " "), m("zones", list(all...)))
	}
	return c.healthy(m("zones", list(all...)))
}

// someQueues lists the first of the given queues that are in the caller's virtual hosts.
func (c *call) someQueues(ids []uint64) value {
	var queues []value
	for _, id := range ids {
		if len(queues) == defaultPreviewed {
			break
		}
		if q, exists := c.view().QueueByID(id); exists && c.seesVhost(q.Vhost) {
			queues = append(queues, failedQueue(q))
		}
	}
	return list(queues...)
}

// describeLoss says why a zone is critical.
func describeLoss(z *nodes.Zone) string {
	lost := "zone '" + z.Name + "'"
	if z.Name == "" {
		lost = "the nodes without a zone"
	}
	if z.LosesMajority {
		return fmt.Sprintf("Losing %s would cost the cluster its majority.", lost)
	}
	return fmt.Sprintf("Losing %s would stop %d of the replicated queues.", lost, len(z.Stopped))
}

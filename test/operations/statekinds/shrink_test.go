package statekinds

import (
	"net/http"
	"testing"

	"amqpd/test/internal/must"
)

func TestRemoval_OfTheOnlyVoterOutlastsItsRestart(t *testing.T) {
	t.Parallel()
	cluster := amqpd.StartCluster(t, 1)
	old := connect(t, cluster.Nodes[0])
	name := old.name()
	c := connect(t, grow(t, cluster))
	c.Ask(http.MethodGet, "/api/health/checks/clock-skew", "")
	c.Ask(http.MethodPost, "/api/nodes/"+name+"/actions", `{"action":"leave"}`)
	old.Stop()
	c.Ask(http.MethodDelete, "/api/nodes/"+name, "")
	old.Launch()
	old.AwaitLog("has left the cluster")
	c.equal("the node is a member", c.standing(name).Name, "")
	old.Kill()
}

func TestRemoval_OfTwoNodesThatLeaveAtOnce(t *testing.T) {
	t.Parallel()
	cluster := amqpd.StartCluster(t, 3)
	c, first, second := connect(t, cluster.Nodes[0]), connect(t, cluster.Nodes[1]), connect(t, cluster.Nodes[2])
	first.Ask(http.MethodPut, "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	first.put("q", "on three", nil)
	names := []string{first.name(), second.name()}
	for _, name := range names {
		c.Ask(http.MethodPost, "/api/nodes/"+name+"/actions", `{"action":"leave"}`)
	}
	must.Eventually(t, "either node may stop", func() bool { return c.standing(names[0]).Replicas+c.standing(names[1]).Replicas == 0 })
	c.Shows("/api/queues/%2F/q?columns=members", `("amqpd@.*){3}`)

	first.Stop()
	c.shows("cluster", names[0]+" to be started or removed")
	c.Ask(http.MethodDelete, "/api/nodes/"+names[0], "")
	must.Eventually(t, "the second node may stop", func() bool { return c.standing(names[1]).Replicas == 0 })
	second.Stop()
	c.put("q", "on one", nil)
	c.Ask(http.MethodDelete, "/api/nodes/"+names[1], "")
	c.take("q", "on three", "on one")
}

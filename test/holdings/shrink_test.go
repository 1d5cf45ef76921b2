package holdings

import (
	"net/http"
	"testing"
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

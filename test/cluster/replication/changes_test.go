package replication

import (
	"fmt"
	"net/http"
	"strings"

	"amqpd/test/internal/must"
)

// mirrorAll is the queues' default policy definition.
const mirrorAll = `{"ha-mode":"all"}`

func (s *scenario) putPolicy(definition string) {
	s.t.Helper()
	s.ask(http.MethodPut, "/api/policies/%2F/ha", `{"pattern":"^ha","definition":`+definition+`,"apply-to":"queues"}`)
}

// changePolicies changes the number and placement of replicas under load.
func (s *scenario) changePolicies(leader, other int) {
	s.t.Helper()
	for _, p := range []struct {
		definition string
		replicas   int
	}{
		{`{"ha-mode":"exactly","ha-params":2}`, 2},
		{`{"max-length":100000000}`, 1},
		{fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, s.Nodes[other].Name(), s.Nodes[3-leader-other].Name()), 2},
		{mirrorAll, len(s.Nodes)},
	} {
		s.putPolicy(p.definition)
		s.awaitInSync(p.replicas, s.queues()...)
	}
	s.awaitPipelineInSync()
}

// joinAndLeave makes a fourth node join the cluster, lead a queue, and leave permanently.
func (s *scenario) joinAndLeave(_, _ int) {
	s.t.Helper()
	s.guest.Restart()
	s.Nodes = append(s.Nodes, s.guest)
	name := s.guest.Name()
	s.awaitInSync(len(s.Nodes), s.queues()...)
	s.moveLead(s.load.queues[0], name)
	s.ask(http.MethodPost, "/api/nodes/"+name+"/actions", `{"action":"leave"}`)
	s.awaitInSync(len(s.Nodes)-1, s.queues()...)
	s.Nodes = s.Nodes[:len(s.Nodes)-1]
	s.awaitPipelineInSync()
	s.guest.Stop()
	must.Eventually(s.t, "the node is removed", func() bool {
		_, err := request(s.t, s.Nodes[0], http.MethodDelete, "/api/nodes/"+name, "", timeout)
		return err == nil
	})
	s.wipe(len(s.Nodes))
	if list := s.ask(http.MethodGet, "/api/cluster", ""); strings.Contains(list, name) {
		s.t.Errorf("the node is still a member: %s", list)
	}
}

// moveLead moves a queue's leadership to the node named to, retrying until it succeeds.
func (s *scenario) moveLead(queue, to string) {
	s.t.Helper()
	must.Eventually(s.t, to+" leads "+queue, func() bool {
		if s.Nodes[s.leaderOf(queue)].Name() == to {
			return true
		}
		_, _ = request(s.t, s.Nodes[0], http.MethodPost, "/api/queues/%2F/"+queue+"/actions", fmt.Sprintf(`{"action":"lead","node":%q}`, to), timeout)
		return s.Nodes[s.leaderOf(queue)].Name() == to
	})
}

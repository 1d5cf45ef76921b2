package mirror

import (
	"fmt"
	"net/http"
	"strings"
)

// mirrorAll is the policy that the queues have between failures.
const mirrorAll = `{"ha-mode":"all"}`

func (s *siege) putPolicy(definition string) {
	s.t.Helper()
	s.ask(http.MethodPut, "/api/policies/%2F/ha", `{"pattern":"^ha","definition":`+definition+`,"apply-to":"queues"}`)
}

// changePolicies gives the queues other numbers of copies, on other nodes, while messages come and go.
func (s *siege) changePolicies(leader, other int) {
	s.t.Helper()
	for _, p := range []struct {
		definition string
		copies     int
	}{
		{`{"ha-mode":"exactly","ha-params":2}`, 2},
		{`{"max-length":100000000}`, 1},
		{fmt.Sprintf(`{"ha-mode":"nodes","ha-params":[%q,%q]}`, s.nodes[other].Name(), s.nodes[3-leader-other].Name()), 2},
		{mirrorAll, len(s.nodes)},
	} {
		s.putPolicy(p.definition)
		s.whole(p.copies, s.queues()...)
	}
	s.wholePipeline()
}

// comeAndGo has a fourth node join, lead a queue, and leave for good.
func (s *siege) comeAndGo(_, _ int) {
	s.t.Helper()
	s.guest.Restart()
	s.nodes = append(s.nodes, s.guest)
	name := s.guest.Name()
	s.whole(len(s.nodes), s.queues()...)
	s.moveLead(s.load.queues[0], name)
	s.ask(http.MethodPost, "/api/nodes/"+name+"/actions", `{"action":"leave"}`)
	s.whole(len(s.nodes)-1, s.queues()...)
	s.nodes = s.nodes[:len(s.nodes)-1]
	s.wholePipeline()
	s.guest.Stop()
	s.eventually("nobody forgets the node", func() bool {
		_, err := request(s.t, s.nodes[0], http.MethodDelete, "/api/nodes/"+name, "", patience)
		return err == nil
	})
	s.wipe(len(s.nodes))
	if list := s.ask(http.MethodGet, "/api/cluster", ""); strings.Contains(list, name) {
		s.t.Errorf("the node is still there: %s", list)
	}
}

// moveLead has a node in sync lead a queue.
func (s *siege) moveLead(queue, to string) {
	s.t.Helper()
	s.eventually(to+" does not lead "+queue, func() bool {
		if s.nodes[s.leaderOf(queue)].Name() == to {
			return true
		}
		_, _ = request(s.t, s.nodes[0], http.MethodPost, "/api/queues/%2F/"+queue+"/actions", fmt.Sprintf(`{"action":"lead","node":%q}`, to), patience)
		return s.nodes[s.leaderOf(queue)].Name() == to
	})
}

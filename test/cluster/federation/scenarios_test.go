package federation

import (
	"os"
	"slices"
	"strings"
	"testing"

	"amqpd/test/node"
)

// siteNames has the cluster names of a scenario's sites.
var siteNames = []string{"up", "down", "third"}

// scenarios lists the tests in which a site may be RabbitMQ.
var scenarios = []struct {
	name   string
	run    func(*testing.T, []site)
	sites  int
	rabbit []int // the sites that RabbitMQ plays in turn
}{
	{"on the wire", onTheWire, 2, []int{0, 1}},
	{"both ways", bothWays, 2, []int{0}},
	{"ring", ring, 3, []int{0}},
	{"chain", chain, 3, []int{0, 1, 2}},
	{"take over", takeOver, 3, []int{0, 1, 2}},
	{"changed settings", changedSettings, 2, []int{0}},
	{"renamed cluster", renamedCluster, 2, []int{0}},
	{"options", options, 2, []int{0}},
	{"forbidden topic", forbiddenTopic, 2, []int{0}},
	{"auto-delete upstream", autoDeleteUpstream, 2, []int{0}},
	{"queue on demand", queueOnDemand, 2, []int{0, 1}},
	{"queue visits", queueVisits, 2, []int{0, 1}},
	{"quorum queues both ways", quorumQueuesBothWays, 2, []int{0, 1}},
}

func TestScenarios(t *testing.T) {
	t.Parallel()
	for _, s := range scenarios {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			var sites []site
			for _, name := range siteNames[:s.sites] {
				sites = append(sites, start(t, name))
			}
			s.run(t, sites)
		})
	}
}

func TestRabbitMQ(t *testing.T) {
	if os.Getenv("FEDERATION_RABBITMQ") == "" {
		t.Skip("make federation-rabbitmq runs it")
	}
	for _, s := range scenarios {
		for _, role := range s.rabbit {
			t.Run(s.name+" with RabbitMQ as "+siteNames[role], func(t *testing.T) {
				var sites []site
				for _, name := range slices.Delete(slices.Clone(siteNames[:s.sites]), role, role+1) {
					sites = append(sites, start(t, name))
				}
				s.run(t, slices.Insert(sites, role, rabbit(t, siteNames[role])))
			})
		}
	}
}

// rabbit renames the RabbitMQ whose AMQP and HTTP addresses are in FEDERATION_RABBITMQ, and empties its virtual host "/".
func rabbit(t *testing.T, name string) site {
	t.Helper()
	return rabbitAt(t, name, os.Getenv("FEDERATION_RABBITMQ"))
}

func rabbitAt(t *testing.T, name, addresses string) site {
	t.Helper()
	amqpAddr, httpAddr, _ := strings.Cut(addresses, ",")
	s := site{node.Remote(t, amqpAddr, httpAddr), t, true}
	s.Request("DELETE", "/api/policies/%2F/fed", "") // so that its links end in order
	s.running(0)
	s.Ask("DELETE", "/api/vhosts/%2F", "")
	s.Ask("PUT", "/api/vhosts/%2F", "")
	s.Ask("PUT", "/api/permissions/%2F/guest", `{"configure":".*","write":".*","read":".*"}`)
	s.rename(name)
	return s
}

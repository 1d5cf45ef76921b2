package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/api"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/api/standbyreport"
	"amqpd/internal/plumbing/terminal"
)

// shownFindings is how many findings fit on the screen of amqpd status.
const shownFindings = 6

func statusCommand() *cobra.Command {
	return newCommand(&cobra.Command{
		Use:   "status",
		Short: "Show the nodes, the totals and what is wrong, on one screen",
		Long: "Show the nodes, the totals of all virtual hosts, the queues without replicas, and what is wrong.\n" +
			"--vhost narrows the last two. For monitoring, \"amqpd ctl health\" has the verdict in its exit code.",
		Example: `  amqpd status
  amqpd status --url http://user:password@host:15672`,
	}, connected(showStatus))
}

// overview is the answer to GET /api/overview.
type overview struct {
	ClusterName string `json:"cluster_name"`
	Version     string `json:"amqpd_version"`
	Node        string
	Objects     struct{ Queues, Exchanges, Connections, Consumers int64 } `json:"object_totals"`
	Messages    struct {
		Ready   int64 `json:"messages_ready"`
		Unacked int64 `json:"messages_unacknowledged"`
	} `json:"queue_totals"`
	MessageStats messageStats `json:"message_stats"`
}

// finding is something that is wrong.
type finding struct {
	Severity, Summary, Advice string
	Vhost, Name, Node         string
	Consequence               bool  // of another finding; the counts leave it out
	MutedUntil                int64 `json:"muted_until"`
}

// status is all that amqpd status shows.
type status struct {
	overview overview
	closed   api.Closure
	cluster  *clusterState // nil without the tag monitoring
	health   struct {
		Partial  bool
		Counts   struct{ Critical, Warning, Info int64 }
		Findings []finding
	}
	unreplicated struct {
		Count int `json:"filtered_count"`
		Items []struct{ Vhost, Name string }
	}
	standbys  []standbyreport.Shown // nil without the tag monitoring
	responses map[string]json.RawMessage
}

func showStatus(c *call, _ []string) error {
	s, err := c.readStatus()
	if err != nil {
		return err
	}
	if c.json {
		return c.printJSON(s.responses)
	}
	if s.closed.Closed {
		c.println("Closed to clients %s.", s.closed.Origin())
		c.println("amqpd standby reopen opens the cluster. Do not open it if another site has taken over.")
		c.println("")
	}
	s.totals().Print(c.out)
	c.println("")
	if s.cluster == nil {
		c.println("The list of nodes needs the tag monitoring.")
	} else {
		nodes, err := c.nodeTable(s.cluster)
		if err != nil {
			return err
		}
		nodes.Print(c.out)
	}
	c.println("")
	s.printUnreplicated(c)
	c.println("")
	s.printFindings(c)
	c.warnOfOutage()
	return nil
}

func (c *call) readStatus() (s *status, err error) {
	s = &status{responses: map[string]json.RawMessage{}}
	var scope []string
	if c.isVhostGiven {
		scope = []string{c.vhost}
	}
	if s.responses["overview"], err = c.fetch(path("overview"), &s.overview); err != nil {
		return nil, err
	}
	s.responses["closed"], err = c.fetch(path("closed"), &s.closed)
	if err != nil {
		return nil, err
	}
	switch state, err := c.cluster(); {
	case err == nil:
		s.cluster = state
		s.responses["cluster"] = state.response
	case !nodeclient.HasStatus(err, http.StatusUnauthorized):
		return nil, err
	}
	if s.cluster != nil {
		s.responses["standbys"], err = c.fetch(path("standbys"), &s.standbys)
		if err != nil {
			return nil, err
		}
	}
	route := path(append([]string{"queues"}, scope...)...) + "?replicas=one&page=1&page_size=5&columns=vhost,name"
	if s.responses["unreplicated"], err = c.fetch(route, &s.unreplicated); err != nil {
		return nil, err
	}
	s.responses["health"], err = c.fetch(path(append([]string{"health", "findings"}, scope...)...), &s.health)
	return s, err
}

func (s *status) totals() *terminal.Table {
	o := &s.overview
	table := new(terminal.Table)
	table.Add("Cluster name", o.ClusterName)
	table.Add("Reported by", fmt.Sprintf("%s, with amqpd %s", cmp.Or(o.Node, "one of its nodes"), o.Version)) // the name needs the tag monitoring
	table.Add("Objects", terminal.Counted(o.Objects.Queues, "queue")+", "+terminal.Counted(o.Objects.Exchanges, "exchange"))
	table.Add("Clients", terminal.Counted(o.Objects.Connections, "connection")+", "+terminal.Counted(o.Objects.Consumers, "consumer"))
	table.Add("Messages", fmt.Sprintf("%s ready, %s unacknowledged", terminal.Number(o.Messages.Ready), terminal.Number(o.Messages.Unacked)))
	table.Add("Rates", fmt.Sprintf("%v published, %v delivered, %v acknowledged", o.MessageStats.Publish, o.MessageStats.Deliver, o.MessageStats.Ack))
	for i := range s.standbys {
		table.Add("Standby", describeReport(&s.standbys[i]))
	}
	return table
}

// describeReport gives the age that the point had at the report. A standby that is well has newer points by now.
func describeReport(s *standbyreport.Shown) string {
	age := func(ms int64) time.Duration { return (time.Duration(ms) * time.Millisecond).Round(time.Second) }
	if !s.HasPoint {
		return fmt.Sprintf("%s is %s: it had no complete point at its report %s ago", s.Name, s.State, age(s.ReportAge))
	}
	return fmt.Sprintf("%s is %s: its last complete point was %s old at its report %s ago", s.Name, s.State, age(s.PointAge), age(s.ReportAge))
}

func (s *status) printUnreplicated(c *call) {
	var names []string
	for _, q := range s.unreplicated.Items {
		names = append(names, qualified(q.Vhost, q.Name))
	}
	count := s.unreplicated.Count
	if count == 0 {
		c.println("Queues without replicas: none")
		return
	}
	c.println("Queues without replicas: %s (%s)", terminal.Number(int64(count)), listed(names, count))
	if s.cluster != nil && len(s.cluster.Nodes) > 1 {
		c.println("They would not survive the loss of a node. See amqpd queue mirror --help")
	}
}

// qualified returns a name with its virtual host, unless that is the default.
func qualified(vhost, name string) string {
	if vhost == "" || vhost == "/" || name == "" {
		return name
	}
	return name + " in " + vhost
}

func (s *status) printFindings(c *call) {
	counts := s.health.Counts
	total := counts.Critical + counts.Warning + counts.Info
	if total == 0 {
		c.println("Findings: none")
	} else {
		c.println("Findings: %s critical, %s warning, %s info", terminal.Number(counts.Critical), terminal.Number(counts.Warning), terminal.Number(counts.Info))
	}
	var shown int64
	var affected []string
	for _, f := range s.health.Findings {
		subject := cmp.Or(qualified(f.Vhost, f.Name), f.Node, f.Vhost)
		switch {
		case f.MutedUntil != 0:
		case f.Consequence:
			affected = append(affected, subject)
		case shown < shownFindings && strings.HasPrefix(f.Summary, subject):
			c.println("  %-8s %s", f.Severity, f.Summary)
			shown++
		case shown < shownFindings:
			c.println("  %-8s %s: %s", f.Severity, subject, f.Summary)
			shown++
		}
	}
	if affected != nil {
		c.println("The consequences reach at least these: %s", listed(affected, 0))
	}
	if s.health.Partial {
		c.println("Some queues or nodes could not be checked.")
	}
	if total > 0 {
		c.println("amqpd ctl health lists all findings, with advice.")
	}
}

package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

func nodeCommand() *cobra.Command {
	return group(&cobra.Command{
		Use:   "node",
		Short: "List the nodes of the cluster, drain one for maintenance, or remove it",
		Example: `  amqpd node list
  amqpd node drain amqpd@node2
  amqpd node remove amqpd@node4`,
	}, nodeListCommand(), nodeDrainCommand(), nodeResumeCommand(), nodeRemoveCommand())
}

// clusterState is the answer to GET /api/cluster.
type clusterState struct {
	Node      string // the node that answers
	Clustered bool
	WaitsFor  string `json:"waits_for"` // set without a majority
	Nodes     []member

	response json.RawMessage
}

// member is a node of the cluster.
type member struct {
	Name, Version, Zone      string
	Running, Silent, Waiting bool
	Draining, Leaving        bool
	Witness, Voter           bool
	Leads                    int64    `json:"queues_led"`
	InSync                   int64    `json:"copies_in_sync"` // on a leaving node, only the replicas that are still needed
	Behind                   int64    `json:"copies_behind"`
	HoldsAlone               []string `json:"holds_alone"`
	HoldsDelayed             bool     `json:"holds_delayed_messages"`
	LeaveWaitsFor            []string `json:"leave_waits_for"`
}

func (c *call) cluster() (*clusterState, error) {
	state := new(clusterState)
	response, err := c.fetch(path("cluster"), state)
	state.response = response
	return state, err
}

// clusterWithMajority is like cluster, but fails if the cluster cannot change anything.
func (c *call) clusterWithMajority() (*clusterState, error) {
	state, err := c.cluster()
	if err == nil && state.WaitsFor != "" {
		c.node.WaitsFor = state.WaitsFor // finalError adds it
		err = errors.New("nothing can be changed without a majority")
	}
	return state, err
}

// warnOfOutage says on standard error that the node has no majority, and so may show an old state.
func (c *call) warnOfOutage() {
	if c.node.WaitsFor != "" {
		c.say("Warning: %s", c.node.WaitsFor)
	}
}

// find returns the member with a name.
func (s *clusterState) find(name string) (*member, error) {
	var names []string
	for i, m := range s.Nodes {
		if m.Name == name {
			return &s.Nodes[i], nil
		}
		names = append(names, m.Name)
	}
	// The names of nodes often differ in one digit, so the nearest name would be a dangerous guess.
	return nil, fmt.Errorf("there is no node %q in the cluster; its nodes are %s", name, strings.Join(names, ", "))
}

func (m *member) state() string {
	switch {
	case m.Silent:
		return "does not answer"
	case m.Waiting:
		return "waiting"
	case !m.Running:
		return "down"
	case m.Leaving:
		return "leaving"
	case m.Draining:
		return "drained"
	}
	return "running"
}

func nodeListCommand() *cobra.Command {
	return newCommand(&cobra.Command{
		Use:   "list",
		Short: "List the nodes with their state, queues, memory and disk",
		Long:  "List the nodes of the cluster. LEADS counts the queues that a node leads, and REPLICAS all that it\nholds.",
		Example: `  amqpd node list
  amqpd node list --json`,
	}, connected(listNodes))
}

func listNodes(c *call, _ []string) error {
	if c.json {
		var state struct{ Nodes json.RawMessage }
		if err := c.get(path("cluster"), &state); err != nil {
			return err
		}
		return c.printJSON(state.Nodes)
	}
	state, err := c.cluster()
	if err != nil {
		return err
	}
	table, err := c.nodeTable(state)
	if err != nil {
		return err
	}
	table.Print(c.out)
	c.warnOfOutage()
	return nil
}

// resources is an item of GET /api/nodes. A node that does not report has no numbers.
type resources struct {
	Name        string
	Uptime      *int64 // in milliseconds
	Memory      int64  `json:"mem_used"`
	MemoryLimit int64  `json:"mem_limit"`
	DiskFree    int64  `json:"disk_free"`
	MemoryAlarm bool   `json:"mem_alarm"`
	Drained     bool   `json:"being_drained"`
	DiskAlarm   bool   `json:"disk_free_alarm"`
}

func (c *call) nodeTable(state *clusterState) (*terminal.Table, error) {
	var reports []resources
	if err := c.get(path("nodes")+"?columns=name,uptime,mem_used,mem_limit,disk_free,mem_alarm,disk_free_alarm,being_drained", &reports); err != nil {
		return nil, err
	}
	byName := map[string]resources{}
	for _, r := range reports {
		byName[r.Name] = r
	}
	table := terminal.NewTable("NODE", "STATE", "VERSION", ">UPTIME", ">LEADS", ">REPLICAS", ">MEMORY", ">FREE DISK")
	for _, m := range state.Nodes {
		r := byName[m.Name]
		m.Draining = m.Draining || r.Drained // only this report has it for a node outside a cluster
		states := []string{m.state()}
		for _, mark := range []struct {
			applies bool
			text    string
		}{{m.Witness, "witness"}, {r.MemoryAlarm, "memory alarm"}, {r.DiskAlarm, "disk alarm"}} {
			if mark.applies {
				states = append(states, mark.text)
			}
		}
		uptime, memory, disk := "-", "-", "-"
		if m.Running && r.Uptime != nil {
			uptime = formatSeconds(*r.Uptime / 1000)
			memory = terminal.Size(r.Memory) + " of " + terminal.Size(r.MemoryLimit)
			disk = terminal.Size(r.DiskFree)
		}
		table.Add(m.Name, strings.Join(states, ", "), cmp.Or(m.Version, "-"), uptime, terminal.Number(m.Leads), terminal.Number(m.InSync+m.Behind), memory, disk)
	}
	return table, nil
}

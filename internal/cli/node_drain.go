package cli

import (
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/plumbing/units"
)

// handoverTimeout is how long a drain may hand over no queue before the command gives up.
const handoverTimeout = time.Minute

// nodeDrain is amqpd node drain, with its flags.
type nodeDrain struct {
	consent
	moveQueues bool
	timeout    time.Duration
}

func nodeDrainCommand() *cobra.Command {
	var d nodeDrain
	cmd := &cobra.Command{
		Use:   "drain NODE",
		Short: "Prepare a node for a stop, by handing its queues to other nodes",
		Long: "Hand the leadership of a node's queues to their other replicas, and say what stopping the node would\n" +
			"still interrupt. The node keeps running. It stays drained until its next start, or until\n\"amqpd node resume\".",
		Example: `  amqpd node drain amqpd@node2
  amqpd node drain amqpd@node2 --move-queues     # also move the queues that have no replicas
  amqpd node drain amqpd@node2 --dry-run`,
	}
	cmd.Flags().BoolVar(&d.moveQueues, "move-queues", false, "also move the queues without replicas to other nodes")
	cmd.Flags().Var(units.TimeoutFlag(&d.timeout), "timeout", "fail if the queues have not moved within this `time`, such as 5m")
	return newCommand(d.addFlags(cmd), connected(d.run))
}

func (d *nodeDrain) run(c *call, args []string) error {
	name := args[0]
	state, m, err := c.runningMember(name)
	if err != nil {
		return err
	}
	if m.Leaving { // a drain would end the leave
		return fmt.Errorf("the node %s is leaving the cluster; finish that with amqpd node remove, or undo it with amqpd node resume", name)
	}
	query := fmt.Sprintf("drain&move_queues=%t", d.moveQueues)
	preview := new(nodePreview)
	p := plan{effects: []string{"The node is not in a cluster, so its queues stay. It only fails the health checks of load balancers."}, preview: state.response}
	if state.Clustered {
		if preview, err = c.previewNode(name, query); err != nil {
			return err
		}
		p.preview = preview.response
		p.effects = preview.sentences([2]string{"moves", "will move to another node"})
		p.effects = append(p.effects, fmt.Sprintf("The node leads %s, and will hand over %s.", terminal.Counted(m.Leads, "queue"), terminal.Number(preview.handovers(m))))
	}
	if d.dryRun {
		p.effects = append(p.effects, d.costsOfStop(preview)...)
	}
	if proceed, err := c.confirm(d.consent, p); !proceed {
		return err
	}
	if err := c.do(http.MethodPost, path("nodes", name, "actions"), object{"action": "drain", "move_queues": d.moveQueues}, nil); err != nil {
		return err
	}
	if state.Clustered {
		if preview, err = d.awaitHandover(c, name, query, preview.handovers(m)); err != nil {
			return err
		}
	}
	for _, cost := range d.costsOfStop(preview) {
		c.say("Warning: %s", cost)
	}
	return c.reportMember(name, "The node %s is drained, and can be stopped. Its next start, or amqpd node resume, puts it back into service.")
}

// handovers returns the number of queues that a drained node has yet to hand over. The count of the effect new_leader
// is not that number, because a preview counts each queue only under its worst effect.
func (p *nodePreview) handovers(m *member) int64 {
	staying := p.Counts["unavailable"] + p.Counts["deleted"]
	return max(m.Leads-staying, p.Counts["moves"])
}

// awaitHandover waits until the drained node leads no queue that it can hand over, and returns the last preview.
func (d *nodeDrain) awaitHandover(c *call, name, query string, total int64) (preview *nodePreview, err error) {
	bar := terminal.NewSteps(c.errOut, "Draining", "queue")
	defer bar.End()
	began := time.Now()
	progressed, fewest := began, total
	err = c.poll(func() (bool, error) {
		_, m, err := c.runningMember(name)
		if err != nil {
			return false, err
		}
		if !m.Draining {
			return false, fmt.Errorf("the node %s is no longer drained, because it was restarted or resumed", name)
		}
		if preview, err = c.previewNode(name, query); err != nil {
			return false, err
		}
		left := preview.handovers(m)
		total = max(total, left)
		bar.Set(total-left, total)
		if left < fewest || preview.Counts["moves"] > 0 { // copying one long queue may take any time
			progressed, fewest = time.Now(), left
		}
		isLate := (d.timeout > 0 && time.Since(began) > d.timeout) || time.Since(progressed) > handoverTimeout
		if left > 0 && isLate {
			return false, fmt.Errorf("the node %s still has %s to hand over after %v; check in amqpd node list that another node is running and not drained. The drain goes on, and the same command waits for it",
				name, terminal.Counted(left, "queue"), time.Since(began).Round(time.Second))
		}
		return left == 0, nil
	})
	return preview, err
}

// costsOfStop says what stopping the drained node would interrupt.
func (d *nodeDrain) costsOfStop(p *nodePreview) []string {
	costs := p.sentences(
		[2]string{"deleted", "will be deleted when the node stops"},
		[2]string{"unavailable", "will be down while the node is stopped"},
		[2]string{"unconfirmed", "will confirm no messages while the node is stopped"})
	if p.Counts["unavailable"] > 0 && !d.moveQueues {
		costs = append(costs, "The queues without replicas stay on the node, unless you add --move-queues.")
	}
	if len(p.HoldsAlone) > 0 {
		costs = append(costs, "Only this node has some "+strings.Join(p.HoldsAlone, " or ")+", which are unavailable while it is stopped.")
	}
	if p.LosesMajority {
		costs = append(costs, "The cluster has no majority while the node is stopped.")
	}
	return costs
}

// runningMember returns a node that is running, in a cluster that has a majority.
func (c *call) runningMember(name string) (*clusterState, *member, error) {
	state, err := c.clusterWithMajority()
	if err != nil {
		return nil, nil, err
	}
	m, err := state.find(name)
	if err == nil && !m.Running {
		err = fmt.Errorf("the node %s is down; start it, or use amqpd node remove if it is gone for good", name)
	}
	return state, m, err
}

// reportMember prints the result of an action on a node. format has one verb, for the name.
func (c *call) reportMember(name, format string) error {
	var node object
	if c.json {
		if err := c.get(path("nodes", name), &node); err != nil {
			return err
		}
	}
	return c.report(node, format, name)
}

func nodeResumeCommand() *cobra.Command {
	return newCommand(&cobra.Command{
		Use:     "resume NODE",
		Short:   "Undo a drain, or a removal that is not finished",
		Long:    "Let a drained or leaving node take queues again. \"amqpd ctl rebalance all\" then spreads the leaders.",
		Example: `  amqpd node resume amqpd@node2`,
	}, connected(resumeNode))
}

func resumeNode(c *call, args []string) error {
	name := args[0]
	if _, _, err := c.runningMember(name); err != nil {
		return err
	}
	if err := c.do(http.MethodPost, path("nodes", name, "actions"), object{"action": "revive"}, nil); err != nil {
		return err
	}
	return c.reportMember(name, "The node %s is in service.")
}

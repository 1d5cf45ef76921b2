package cli

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

// mirroredReplicas is the number of replicas that the broker proposes for a queue.
const mirroredReplicas = 3

func queueMirrorCommand() *cobra.Command {
	var k consent
	return newCommand(k.addFlags(&cobra.Command{
		Use:   "mirror QUEUE",
		Short: "Give a classic queue three replicas, so that it survives the loss of a node",
		Long: "Give a classic queue three replicas, and wait until they are in sync. The command sets a policy for\n" +
			"this one queue, with a copy of the settings that the queue has from its present policy.",
		Example: `  amqpd queue mirror orders
  amqpd queue mirror orders --dry-run                            # only print the policy
  amqpd policy set ha '^orders' ha-mode=exactly ha-params=3      # mirror many queues instead`,
	}), connected(k.mirrorQueue))
}

func (k *consent) mirrorQueue(c *call, args []string) error {
	q, err := c.queue(args[0])
	if err != nil {
		return err
	}
	if err := q.requireLeader(); err != nil {
		return err
	}
	if _, all := q.replicas(); all >= mirroredReplicas { // a new policy could only take replicas away
		if k.dryRun || q.Type != "classic" {
			return c.report(q.response, "The queue %q has %d replicas already.", q.Name, all)
		}
		return c.awaitReplicas(q.Name)
	}
	if q.Type != "classic" {
		return fmt.Errorf("only classic queues are mirrored, and %q is of the type %s; add replicas to it with amqpd ctl add_member, or add_replica for a stream", q.Name, q.Type)
	}
	var proposal struct {
		Text   string
		Policy policyDraft
	}
	if err := c.get(path("preview", "queues", c.vhost, q.Name, "mirroring"), &proposal); err != nil {
		return c.orMissing(err, queues, q.Name)
	}
	preview, err := c.previewPolicy(policies, &proposal.Policy, 1)
	if err != nil {
		return err
	}
	p := preview.plan(c, "Set the policy?")
	p.effects = []string{proposal.Text, "Its definition is: " + formatPairs(proposal.Policy.Definition)}
	if preview.Queues.Governed == 0 && len(preview.Notes) > 0 {
		return fmt.Errorf("a policy cannot mirror the queue %q: %s", q.Name, preview.Notes[0].Text)
	}
	if proceed, err := c.confirm(*k, p); !proceed {
		return err
	}
	if err := c.do(http.MethodPut, path("policies", c.vhost, proposal.Policy.Name), proposal.Policy, nil); err != nil {
		return err
	}
	return c.awaitReplicas(q.Name)
}

// awaitReplicas waits until a queue's running replicas are in sync, and reports how many there are.
func (c *call) awaitReplicas(name string) error {
	var q *queue
	var mostBehind int64
	bar := terminal.NewSteps(c.errOut, "Copying", "message")
	err := c.poll(func() (done bool, err error) {
		if q, err = c.queue(name); err != nil {
			return false, err
		}
		done = true
		var behind int64
		for _, r := range q.Copies {
			if r.Running && r.Wanted && !r.InSync {
				done = false
				behind = max(behind, r.Behind)
			}
		}
		mostBehind = max(mostBehind, behind)
		if mostBehind > 0 {
			bar.Set(mostBehind-behind, mostBehind)
		}
		switch {
		case q.isDown() || q.State == "minority":
			return false, fmt.Errorf("the policy is set, but the queue %q is in the state %s; see amqpd status", name, q.State)
		case !done && orZero(q.Messages) > 0 && decodeDefinition(q.Effective)["ha-sync-mode"] == "manual":
			return false, fmt.Errorf("the policy is set, but has ha-sync-mode=manual, so the new replicas of %q lack its messages; copy them with amqpd ctl sync_queue", name)
		}
		return done, nil
	})
	bar.End()
	if err != nil {
		return err
	}
	inSync, _ := q.replicas()
	if inSync < mirroredReplicas {
		c.say("Warning: too few running nodes can take a replica. The queue gets up to %d replicas when nodes join or return.", mirroredReplicas)
	}
	return c.report(q.response, "The queue %q has %s in sync.", name, terminal.Counted(int64(inSync), "replica"))
}

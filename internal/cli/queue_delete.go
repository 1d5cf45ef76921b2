package cli

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

// arrivalsGoToo completes the count in a question, because publishers go on while a person reads the question.
const arrivalsGoToo = "Messages that arrive in the meantime will be deleted too."

func queuePurgeCommand() *cobra.Command {
	var k consent
	return newCommand(k.addFlags(&cobra.Command{
		Use:   "purge QUEUE",
		Short: "Delete the messages of a queue, and keep the queue",
		Long:  "Delete the messages of a queue, except for those that consumers hold. The command asks first.",
		Example: `  amqpd queue purge orders
  amqpd queue purge orders --dry-run     # only print how many messages would be deleted
  amqpd queue purge orders --yes         # in a script`,
	}), connected(k.purgeQueue))
}

func (k *consent) purgeQueue(c *call, args []string) error {
	q, err := c.queue(args[0])
	if err != nil {
		return err
	}
	if q.Type == "stream" {
		return fmt.Errorf("%q is a stream, which cannot be purged; limit it with the policy key max-age or max-length-bytes, or delete it", q.Name)
	}
	if err := q.requireLeader(); err != nil {
		return err
	}
	depth, err := c.depth(q.Name)
	if err != nil {
		return err
	}
	result := object{"vhost": c.vhost, "name": q.Name, "messages": depth, "messages_unacknowledged": q.Unacked}
	letters := terminal.Counted(q.DeadLetters, "dead letter")
	if depth == 0 && q.DeadLetters > 0 {
		return c.report(result, "The queue %q has nothing to purge. A purge keeps the %s waiting in it.", q.Name, letters)
	}
	if depth == 0 { // a purge could only delete what arrives now, and nobody has agreed to that
		return c.report(result, "The queue %q is empty already.", q.Name)
	}
	loss := fmt.Sprintf("The queue %q has %s, which will be deleted", q.Name, terminal.Counted(depth, "message"))
	if held := orZero(q.Unacked); held > 0 {
		loss += fmt.Sprintf(", except for the %s that consumers hold", terminal.Number(held))
	}
	p := plan{question: "Purge the queue?", losses: []string{loss + ".", arrivalsGoToo}, preview: result, removes: c.removing(q.Name, true)}
	if proceed, err := c.confirm(*k, p); !proceed {
		return err
	}
	if err := c.do(http.MethodDelete, path("queues", c.vhost, q.Name, "contents"), nil, nil); err != nil {
		return c.orMissing(err, queues, q.Name)
	}
	return c.report(result, "Purged the queue %q.", q.Name)
}

func queueDeleteCommand() *cobra.Command {
	var k consent
	return newCommand(k.addFlags(&cobra.Command{
		Use:   "delete QUEUE",
		Short: "Delete a queue with its messages",
		Long: "Delete a queue with its messages and bindings. If it has messages or consumers, the command asks.\n" +
			"It also asks if another queue would lose its dead-letter route.",
		Example: `  amqpd queue delete archive
  amqpd queue delete archive --dry-run     # only print what would be deleted
  amqpd queue delete archive --yes         # in a script`,
	}), connected(k.deleteQueue))
}

func (k *consent) deleteQueue(c *call, args []string) error {
	q, err := c.queue(args[0])
	if err != nil {
		return err
	}
	if q.Unavailable != "node_replaced" { // such a queue has lost its messages already, and can be deleted
		if err := q.requireLeader(); err != nil {
			return err
		}
	}
	bindings, err := c.bindingsTo(q.Name)
	if err != nil {
		return err
	}
	if depth, err := c.depth(q.Name); err == nil { // a deletion does not need the permission to read
		q.Messages = new(depth + q.DeadLetters)
	}
	p := q.deletionPlan(len(bindings))
	p.removes = c.removing(q.Name, q.Messages == nil || *q.Messages > 0)
	isIdle := len(p.losses) == 0
	if !isIdle {
		p.losses = append(p.losses, arrivalsGoToo)
	}
	route := path("queues", c.vhost, q.Name)
	p.losses = append(p.losses, c.cutRoutes(route)...)
	if proceed, err := c.confirm(*k, p); !proceed {
		return err
	}
	if isIdle && !k.yes { // nobody has agreed to lose a message that arrives meanwhile
		route += "?if-empty=true&strict=true"
	}
	err = c.do(http.MethodDelete, route, nil, nil)
	if refusedWith(err, "not empty") {
		return fmt.Errorf("the queue %q has just received messages, so it was not deleted; repeat the command to see what would be deleted", q.Name)
	}
	if err != nil {
		return c.orMissing(err, queues, q.Name)
	}
	return c.report(q.response, "Deleted the queue %q.", q.Name)
}

func (q *queue) deletionPlan(bindings int) plan {
	p := plan{question: "Delete the queue?", preview: q.response}
	switch {
	case q.Messages == nil:
		p.losses = append(p.losses, fmt.Sprintf("The queue %q does not report how many messages it has. All of them will be deleted.", q.Name))
	case q.Type == "stream": // the broker cannot delete a stream on the condition that it is empty
		p.losses = append(p.losses, fmt.Sprintf("The stream %q has %s, which will be deleted with its stored offsets.", q.Name, terminal.Counted(*q.Messages, "message")))
	case *q.Messages > 0:
		p.losses = append(p.losses, fmt.Sprintf("The queue %q has %s, which will be deleted.", q.Name, terminal.Counted(*q.Messages, "message")))
	default:
		p.effects = append(p.effects, fmt.Sprintf("The queue %q is empty.", q.Name))
	}
	if q.DeadLetters > 0 {
		p.losses = append(p.losses, fmt.Sprintf("That includes %s waiting for delivery.", terminal.Counted(q.DeadLetters, "dead letter")))
	}
	if consumers := orZero(q.Consumers); consumers > 0 {
		p.losses = append(p.losses, fmt.Sprintf("It has %s, which will be cancelled.", terminal.Counted(consumers, "consumer")))
	}
	if bindings > 0 {
		p.effects = append(p.effects, fmt.Sprintf("The deletion also removes %s.", terminal.Counted(int64(bindings), "binding")))
	}
	return p
}

package cli

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/plumbing/units"
)

// consumeOptions holds the flags of amqpd consume.
type consumeOptions struct {
	count         int64 // 0 means no limit
	timeout, idle time.Duration
	prefetch      uint16
	watched       string // the exchange that is watched instead of a queue
	offset        any    // the value of x-stream-offset, or nil
	endsQueue     bool   // the queue is known to delete itself when this consumer ends
	queueStays    bool   // the queue is known not to have auto-delete
	knowsType     bool   // the HTTP API has told the queue's type
	isStream      bool
	mayBeStream   bool // the type is not known, and the first message has an offset, as a copy from a stream has too
	consent
	execOptions
}

func consumeCommand() *cobra.Command {
	o := &consumeOptions{execOptions: execOptions{execTimeout: defaultExecTimeout, retryPause: defaultRetryPause}}
	cmd := newAMQPCommand(&cobra.Command{
		Use:   "consume [QUEUE]",
		Short: "Take messages from a queue, and print them or run a command for each",
		Long: `Take messages from a queue, and print each body with a newline, until --count, --timeout, --idle or
Ctrl-C. A message is removed from the queue only after it has been written, and in a pipe only after
the next program has read it. To look at messages without taking them, use amqpd queue peek. A
stream keeps its messages.

A program in a pipe reads ahead. If it fails or ends early, as head does, the messages that it has
read and not used are lost. So use --count instead of head, and save messages to a file before you
pass them on. To move messages to another queue, use amqpd queue move.

With --exchange, the argument is a binding key, and the command prints copies of the messages that
are published from now on. Without a key it prints all, or for a direct exchange those with a key
that is bound. Its temporary queue keeps the newest 10,000 messages or 64 MB for a slow reader.

` + execHelp,
		Example: `  amqpd consume orders --count 3
  amqpd consume orders --idle 1s --json > saved.jsonl     # with properties; says if any are left
  amqpd consume events --offset first --timeout 10s       # a stream, from its start
  amqpd consume --exchange events 'order.*' --idle 1m     # watch an exchange, and take nothing
  amqpd consume jobs --exec ./resize.sh --concurrency 4   # a worker, with retries`,
	}, "print one JSON object for each message, with its properties; amqpd publish --json reads that form", o.run)
	flags := cmd.Flags()
	flags.StringVar(&o.watched, "exchange", "", "watch the exchange with this `name`, through a temporary queue")
	flags.Int64VarP(&o.count, "count", "c", 0, "stop after this `number` of messages, and take no others")
	flags.Func("timeout", "stop after this `time` in all, such as 30s", setTime(&o.timeout))
	flags.Func("idle", "stop when no message has come for this `time`, such as 1s", setTime(&o.idle))
	flags.Func("offset", "the `position` to start at in a stream: first, last, next (the default), an offset, an age such as 1h, "+
		"or a time such as 2027-01-31T12:00:00Z", o.setOffset)
	flags.Uint16Var(&o.prefetch, "prefetch", 500, "take at most this `number` of messages in advance; lower it for a stream of very large messages")
	flags.StringVar(&o.command, "exec", "", "run this shell `command` for each message, instead of printing the message")
	flags.IntVar(&o.concurrency, "concurrency", 1, "with --exec, run this `number` of commands at once")
	flags.Func("exec-timeout", "with --exec, end a command after this `time`, which counts as a failure (default 15m)", setTime(&o.execTimeout))
	flags.Func("retry-pause", "with --exec, the `time` that a message waits after its first failure; it doubles up to a minute. "+
		"Use 0 if the queue delays retries itself (default 1s)", o.setRetryPause)
	flags.IntSliceVar(&o.deadLetterOn, "dead-letter-on", nil, "with --exec, reject a message for good if the command ends with one of these exit `codes`")
	flags.BoolVarP(&o.yes, "yes", "y", false, "do not ask, even if that costs other consumers messages")
	offer(cmd, "offset", "first", "last", "next")
	return cmd
}

// setTime returns the parser of a flag for a time. A plain number means seconds.
func setTime(to *time.Duration) func(string) error {
	return func(text string) (err error) {
		*to, err = units.DurationOrNumber(text, time.Second)
		if err == nil && *to == 0 {
			err = errors.New("the time must be more than 0")
		}
		return err
	}
}

// streamAge matches an age in the units of x-stream-offset. The broker counts such an age back from its own clock.
var streamAge = regexp.MustCompile(`^\d+[YMDdhms]$`)

func (o *consumeOptions) setOffset(text string) error {
	if offset, err := strconv.ParseInt(text, 10, 64); err == nil && offset >= 0 {
		o.offset = offset
		return nil
	}
	if text == "first" || text == "last" || text == "next" || streamAge.MatchString(text) {
		o.offset = strings.ReplaceAll(text, "d", "D")
		return nil
	}
	moment, err := units.Time(text, time.Now())
	if err != nil {
		return errors.New("it must be first, last, next, an offset, an age such as 1h, or a time such as 2027-01-31T12:00:00Z")
	}
	o.offset = moment
	return nil
}

func (o *consumeOptions) run(c *call, args []string) error {
	queue, watches := strings.Join(args, ""), c.cmd.Flags().Changed("exchange")
	switch err := cmp.Or(checkLength("the name of the queue, or the key,", queue), checkLength("the name of the exchange", o.watched)); {
	case err != nil:
		return usageError("%v", err)
	case watches && (o.watched == "" || o.watched == "amq.default"):
		return usageError("the default exchange takes no bindings, so it cannot be watched; use amqpd trace --queue NAME")
	case watches && o.offset != nil:
		return usageError("--offset is for streams, so it excludes --exchange")
	case !watches && len(args) == 0:
		return usageError("QUEUE is missing; the usage is: amqpd consume QUEUE, or amqpd consume --exchange NAME [KEY]")
	case !watches && queue == "":
		return usageError("the name of the queue is empty")
	case c.cmd.Flags().Changed("count") && o.count < 1:
		return usageError("--count must be at least 1")
	case o.prefetch == 0:
		return usageError("--prefetch must be at least 1")
	}
	if err := o.checkExecFlags(c); err != nil {
		return err
	}
	c.takesMessages = o.command == ""
	s, err := c.openSession()
	if err != nil {
		return err
	}
	defer s.close()
	if watches {
		queue, err = o.watch(c, s, args)
	} else {
		err = o.checkQueue(c, queue)
	}
	if err != nil {
		return err
	}
	if o.command != "" {
		return o.runCommands(c, s, queue)
	}
	k, err := c.startConsumer(s, queue, o)
	if err != nil {
		return c.orMissingOnBroker(err, queues, queue)
	}
	failure := k.consume()
	settleErr := k.settle()
	written := terminal.Counted(k.output.taken, "message")
	switch {
	case settleErr != nil:
		return fmt.Errorf("%w (%s written, of which the last may be delivered again)", cmp.Or(failure, settleErr), written)
	case failure != nil:
		return fmt.Errorf("%w (%s written and acknowledged)", failure, written)
	case k.hasWrittenCount():
		return nil
	case o.count > 0:
		c.say("Consumed %s of the %s that --count asks for.", terminal.Number(k.output.taken), terminal.Counted(o.count, "message"))
	case terminal.Is(c.errOut):
		c.say("Consumed %s.", written)
	}
	if !watches {
		k.reportRest()
	}
	return nil
}

// reportRest says what the queue still has. A timeout or a pause does not prove that the queue is empty.
func (k *consumer) reportRest() {
	if k.isStream {
		if last, isOffset := k.lastOffset.(int64); isOffset {
			k.say("To continue behind the last message, use --offset %d.", last+1)
		}
		return
	}
	k.reportLeft(k.session, k.queue, int64(len(k.inbox.ordered)))
}

// reportLeft says how many messages a queue has. returned counts those that have just gone back, which RabbitMQ may not have requeued yet.
func (c *call) reportLeft(s *session, queue string, returned int64) {
	left, err := s.readyMessages(queue)
	left = max(left, returned)
	// The HTTP API also counts the messages that are delayed, or that other consumers hold. RabbitMQ's figure is seconds old.
	var q struct{ Messages int64 }
	if c.node != nil && c.get(path("queues", c.vhost, queue)+"?columns=name,messages", &q) == nil && q.Messages > left && !c.isRabbitMQ() {
		left = q.Messages
	}
	switch {
	case isMissing(err, queues): // it had auto-delete
	case left > 0:
		c.say("The queue %q still has %s.", queue, terminal.Counted(left, "message"))
	case err != nil:
		c.say("The queue %q may still have messages. They could not be counted: %v", queue, err)
	}
}

// checkQueue uses the HTTP API, if there is one, to say what AMQP does not tell a consumer.
func (o *consumeOptions) checkQueue(c *call, queue string) error {
	var q struct {
		Type       string
		AutoDelete bool `json:"auto_delete"`
		Consumers  int
		Messages   int64
	}
	o.isStream = o.offset != nil
	if c.node == nil || c.get(path("queues", c.vhost, queue)+"?columns=type,auto_delete,consumers,messages", &q) != nil {
		return nil //nolint:nilerr // if the queue cannot be used, the consumer gets a better error
	}
	o.knowsType, o.isStream = true, q.Type == "stream"
	switch {
	case q.Type == "stream" && o.command != "":
		return fmt.Errorf("--exec needs a queue that can take a failed message back, and %q is a stream; bind a queue beside the stream", queue)
	case q.Type == "stream" && o.offset == nil:
		c.say("%q is a stream, so only new messages are printed. --offset first prints all.", queue)
	case q.Type != "stream" && o.offset != nil:
		return fmt.Errorf("--offset is for streams, and %q is a %s queue; to look at its messages without taking them, use amqpd queue peek", queue, q.Type)
	}
	o.endsQueue, o.queueStays = q.AutoDelete && q.Consumers == 0, !q.AutoDelete
	if o.endsQueue && q.Messages > 0 {
		left := "the " + terminal.Counted(q.Messages-o.count, "message") + " that --count leaves"
		if o.count == 0 || o.count >= q.Messages {
			left = "whatever is left of its " + terminal.Counted(q.Messages, "message") + " after a timeout, a signal or a failed write"
		}
		_, err := c.confirm(o.consent, plan{
			question: fmt.Sprintf("Consume from the queue %q?", queue),
			losses:   []string{fmt.Sprintf("The queue %q deletes itself when its last consumer ends, with %s.", queue, left)},
		})
		return err
	}
	return nil
}

// arguments returns the arguments of the consumer.
func (o *consumeOptions) arguments() amqp.Table {
	if o.offset == nil {
		return nil
	}
	return amqp.Table{"x-stream-offset": o.offset}
}

package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/plumbing/terminal"
	"amqpd/internal/plumbing/units"
)

// amqpd consume --exec runs a command for each message. This file has its flags and its start. The other parts are:
//
//	consume_exec_check.go         whether the command can run at all
//	consume_exec_worker.go        which messages are taken, and what becomes of each
//	consume_exec_retry.go         where a failed message waits
//	consume_exec_connection.go    the subscriptions, and the connection that is opened again after a failure
//	consume_exec_process.go       one run of the command, and the signals
//	consume_exec_reaper.go        the orphans of the commands, in a container
//	consume_exec_environment.go   the command's variables

const (
	maxConcurrency = 1000
	// defaultExecTimeout and a pause together stay well below RabbitMQ's consumer timeout, which is 30 minutes by default.
	defaultExecTimeout = 15 * time.Minute
	defaultRetryPause  = time.Second
	// maxRetryPause is where the pause of a failed message stops doubling.
	maxRetryPause = time.Minute
)

// execHelp is the part of the help of amqpd consume that describes --exec.
const execHelp = `With --exec, /bin/sh runs COMMAND for each message, with the body on standard input. The exit code 0
acknowledges the message. After any other, the message comes again after a pause, unless the queue's
delivery limit dead-letters it. Meanwhile other messages go on. A message can be run twice, as after
a lost connection. Ctrl-C lets the running commands finish, and a second Ctrl-C kills the commands.
--count counts successes, and --idle waits for the pauses.

Put COMMAND in single quotes, and each variable in double quotes. The variables are AMQP_QUEUE,
AMQP_EXCHANGE, AMQP_ROUTING_KEY, AMQP_REDELIVERED, AMQP_ATTEMPT, the properties, such as
AMQP_MESSAGE_ID, and the headers, such as AMQP_HEADER_ORDER_ID for order-id.`

// execOptions holds the flags of amqpd consume --exec.
type execOptions struct {
	command     string
	concurrency int
	execTimeout time.Duration
	retryPause  time.Duration
	// deadLetterOn has the exit codes with which the command says that another attempt would be useless.
	deadLetterOn []int
}

func (o *execOptions) setRetryPause(text string) (err error) {
	o.retryPause, err = units.DurationOrNumber(text, time.Second)
	return err
}

// pauseAfter returns how long a message waits after the attempt with the given number has failed.
func (o *execOptions) pauseAfter(attempt int64) time.Duration {
	if o.retryPause >= maxRetryPause {
		return o.retryPause
	}
	const maxDoublings = 20 // more could overflow
	return min(o.retryPause<<min(attempt-1, maxDoublings), maxRetryPause)
}

// checkExecFlags refuses the flags that need --exec if it is missing, and otherwise those that cannot be obeyed with it.
func (o *execOptions) checkExecFlags(c *call) error {
	given := c.cmd.Flags().Changed
	if !given("exec") {
		for _, flag := range []string{"concurrency", "exec-timeout", "retry-pause", "dead-letter-on"} {
			if given(flag) {
				return usageError("--%s needs --exec", flag)
			}
		}
		return nil
	}
	switch {
	case strings.TrimSpace(o.command) == "": // an empty variable in a script must not acknowledge a whole queue
		return usageError("the command of --exec is empty")
	case given("json"):
		return usageError("--exec excludes --json; the command gets the body on standard input, and the properties in variables")
	case given("prefetch"):
		return usageError("--exec excludes --prefetch, because it takes no message in advance; use --concurrency")
	case given("offset"):
		return usageError("--exec excludes --offset, because a stream cannot take a failed message back")
	case given("exchange"):
		return usageError("--exec excludes --exchange, whose temporary queue loses messages; bind a queue to the exchange, and consume that")
	case o.concurrency < 1 || o.concurrency > maxConcurrency:
		return usageError("--concurrency must be from 1 to %d", maxConcurrency)
	case slices.ContainsFunc(o.deadLetterOn, func(code int) bool { return code < 1 || code > 125 }):
		return usageError("--dead-letter-on takes exit codes from 1 to 125; the shell uses the higher ones for its own failures")
	}
	return checkCommand(c.ctx, o.command)
}

// runCommands is amqpd consume --exec.
func (o *consumeOptions) runCommands(c *call, s *session, queue string) error {
	w := newWorker(c, o, queue)
	err := w.attach(s)
	if w.learnConsumerLimit(err) {
		w.say("Connecting again, because %v.", err)
		w.scheduleReconnect()
	} else if err != nil {
		return c.orMissingOnBroker(err, queues, queue)
	}
	w.warnOfDrops()
	if terminal.Is(c.errOut) {
		c.say("Running the command for each message of the queue %q. Ctrl-C ends that.", queue)
	}
	err = w.work()
	if w.link != nil {
		defer w.link.close()
	}
	summary := fmt.Sprintf("%s acknowledged, %s", terminal.Counted(w.succeeded, "message"), terminal.Counted(w.failed, "failed attempt"))
	if err != nil {
		return fmt.Errorf("%w (%s)", err, summary)
	}
	if terminal.Is(c.errOut) || w.failed > 0 || w.succeeded < o.count {
		c.say("%s.", summary)
	}
	switch {
	case w.link == nil:
		return fmt.Errorf("the connection was lost, so the queue %q may still have messages", queue)
	case o.count == 0 || w.succeeded < o.count:
		c.reportLeft(w.link.session, queue, 0)
	}
	return nil
}

// warnOfDrops uses the HTTP API, if there is one, to warn of a queue that has a delivery limit and no dead-letter exchange.
func (w *worker) warnOfDrops() {
	var q struct {
		Type      string
		Limit     any `json:"delivery_limit"` // a number or "unlimited", from RabbitMQ 4 on, where it includes the default
		Arguments object
		Policy    any `json:"effective_policy_definition"` // RabbitMQ has a list in place of an empty object
	}
	if w.node == nil || w.get(path("queues", w.vhost, w.queue)+"?columns=type,delivery_limit,arguments,effective_policy_definition", &q) != nil {
		return
	}
	policy, _ := q.Policy.(object)
	setting := func(key string) any { return cmp.Or(q.Arguments["x-"+key], policy[key]) }
	limit, err := strconv.ParseFloat(fmt.Sprint(cmp.Or(q.Limit, setting("delivery-limit"))), 64)
	countsAttempts := q.Type == "quorum" || setting("delayed-retry-min") != nil
	if countsAttempts && err == nil && limit >= 0 && setting("dead-letter-exchange") == nil {
		w.say("Warning: the queue %q has a delivery limit and no dead-letter exchange, so it drops a message that keeps failing.", w.queue)
	}
}

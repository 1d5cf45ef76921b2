package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/signal"
	"reflect"
	"syscall"

	"github.com/spf13/cobra"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/importer"
	"amqpd/internal/plumbing/terminal"
)

// The broker moves the messages, in a transfer. It removes a message from the source only after the destination has
// stored it, so the command holds no message and may be killed at any time.

// queueMove is amqpd queue move, redrive or discard, with its flags.
type queueMove struct {
	consent
	filter      messageFilter
	count, rate int64

	toQueue, toExchange bool
}

func (m *queueMove) command(verb string, cmd *cobra.Command, run action) *cobra.Command {
	cmd.Flags().Int64Var(&m.count, "count", 0, verb+" at most this `number` of messages")
	cmd.Flags().Int64Var(&m.rate, "rate", 0, verb+" at most this `number` of messages per second")
	m.filter.addFlags(cmd)
	return newCommand(m.addFlags(cmd), connected(run))
}

func queueMoveCommand() *cobra.Command {
	var m queueMove
	return m.command("move", &cobra.Command{
		Use:   "move SOURCE DESTINATION",
		Short: "Move messages from one queue to another",
		Long: "Move the messages that are in the queue SOURCE now to the queue DESTINATION, oldest first.\n" +
			"Delayed messages keep their due times. Create the destination first, with amqpd queue declare.\n" +
			"The command asks first if the destination could drop the messages later, as with a TTL.\n\n" +
			"A move pushes nothing out of a full destination. It waits while consumers make room, and ends if\nthey do not.\n\n" +
			"Ctrl-C stops the move, and the same command continues it. A crash loses no message, but may leave\nsome in both queues.",
		Example: `  amqpd queue move orders archive
  amqpd queue move orders archive --count 100
  amqpd queue move orders orders.eu --header region=eu --rate 500`,
	}, m.move)
}

func queueRedriveCommand() *cobra.Command {
	var m queueMove
	cmd := &cobra.Command{
		Use:   "redrive QUEUE",
		Short: "Send dead letters back to where they came from",
		Long: "Return each message of a dead-letter queue to the queue that gave it up, passing over queues that\n" +
			"only delayed it. No other queue gets the message, unless you give --to-exchange.\n\n" +
			"--dry-run counts the messages, and names the queues that would get them.",
		Example: `  amqpd queue redrive orders.dead
  amqpd queue redrive orders.dead --rate 100
  amqpd queue redrive orders.dead --reason expired --source orders`,
	}
	cmd.Flags().BoolVar(&m.toQueue, "to-queue", false, "put each message only into the queue that gave it up, which is the default")
	cmd.Flags().BoolVar(&m.toExchange, "to-exchange", false, "publish each message to its exchange again, for every queue that is bound there")
	return m.command("move", cmd, m.redrive)
}

// transferRequest says what a transfer does.
type transferRequest struct {
	Action       string `json:"action"`
	Destination  object `json:"destination,omitempty"`
	RedriveTo    string `json:"redrive_to,omitempty"`
	Filter       object `json:"filter"`
	Limit        int64  `json:"limit,omitempty"`
	LastPosition uint64 `json:"last_position,omitempty"`
}

// transfer is a transfer as the API shows it.
type transfer struct {
	transferRequest
	ID, Vhost, Queue, User, State, Error string
	Total, Examined, Moved, Failed       int64

	response json.RawMessage
}

// verbs returns the words for what the transfer does to messages.
func (t *transfer) verbs() (do, doing, done string) {
	if t.Action == "delete" {
		return "delete", "Deleting", "deleted"
	}
	return "move", "Moving", "moved"
}

func (m *queueMove) move(c *call, args []string) error {
	if args[0] == args[1] {
		return usageError("the source and the destination are the same queue")
	}
	destination, err := c.queue(args[1])
	if err != nil {
		return err
	}
	if err := destination.requireLeader(); err != nil {
		return err
	}
	return m.run(c, args[0], destination, transferRequest{Action: "move", Destination: object{"queue": destination.Name}})
}

func (m *queueMove) redrive(c *call, args []string) error {
	if m.toQueue && m.toExchange {
		return usageError("give either --to-queue or --to-exchange")
	}
	if c.cmd.Flags().Changed("to-queue") && !m.toQueue && !m.toExchange {
		return usageError("instead of --to-queue=false, give --to-exchange")
	}
	request := transferRequest{Action: "redrive", RedriveTo: "queue"}
	if m.toExchange {
		request.RedriveTo = "exchange"
	}
	return m.run(c, args[0], nil, request)
}

// prepare adds the flags to a request, and returns the source queue if messages can be taken out of it.
func (m *queueMove) prepare(c *call, name string, request *transferRequest) (*queue, error) {
	if err := m.complete(c.cmd, request); err != nil {
		return nil, err
	}
	source, err := c.queue(name)
	if err != nil {
		return nil, err
	}
	if source.Type == "stream" {
		return nil, fmt.Errorf("%q is a stream, whose messages cannot be taken out; read them with amqpd consume", name)
	}
	return source, source.requireLeader()
}

// run plans a transfer and carries it out. destination is nil for a redrive.
func (m *queueMove) run(c *call, name string, destination *queue, request transferRequest) error {
	source, err := m.prepare(c, name, &request)
	if err != nil {
		return err
	}
	where := "back to where they came from"
	if destination != nil {
		where = fmt.Sprintf("to %q", destination.Name)
	}
	p, err := m.plan(c, source, request)
	if err != nil {
		return err
	}
	if proceed, err := c.confirm(m.consent, p); !proceed {
		return err
	}
	t, err := m.carryOut(c, name, request)
	if err != nil {
		return err
	}
	if err := c.report(t.response, "Moved %s from %q %s.", terminal.Counted(t.Moved, "message"), name, where); err != nil {
		return err
	}
	return c.checkNoneStayed(t)
}

// complete adds the flags to a request.
func (m *queueMove) complete(cmd *cobra.Command, request *transferRequest) error {
	if (cmd.Flags().Changed("count") && m.count < 1) || (cmd.Flags().Changed("rate") && m.rate < 1) {
		return usageError("--count and --rate must be at least 1")
	}
	conditions, err := m.filter.conditions(cmd)
	request.Limit = m.count
	request.Filter = object{}
	for name, values := range conditions {
		request.Filter[name] = values[0]
	}
	if headers := conditions["header"]; headers != nil {
		request.Filter["header"] = headers
	}
	return err
}

// carryOut runs a transfer to its end. If a killed command has left the same transfer behind, that transfer is finished first.
func (m *queueMove) carryOut(c *call, source string, request transferRequest) (*transfer, error) {
	interrupted, release := signal.NotifyContext(c.ctx, os.Interrupt, syscall.SIGTERM)
	defer release()
	context.AfterFunc(interrupted, release) // a second signal kills the command
	earlier, err := c.findTransfer(source, request)
	if err != nil {
		return nil, err
	}
	if earlier != nil {
		c.say("The same transfer is under way already. Following it.")
		if err := c.follow(interrupted, earlier); err != nil || request.Limit > 0 {
			return earlier, err
		}
	}
	t := new(transfer)
	body := struct {
		transferRequest
		Rate int64 `json:"rate,omitempty"`
	}{request, m.rate}
	err = c.do(http.MethodPost, path("queues", c.vhost, source, "transfers"), body, t)
	if isUnanswered(err) {
		return nil, fmt.Errorf("%w. The transfer may have started; see amqpd queue show before you repeat the command", err)
	}
	if err != nil {
		return nil, err
	}
	err = c.follow(interrupted, t)
	if earlier != nil {
		t.Moved += earlier.Moved
		t.Total += earlier.Moved
	}
	return t, err
}

// findTransfer returns the unfinished transfer that does what request asks for, or nil. A paused transfer is resumed.
func (c *call) findTransfer(source string, request transferRequest) (*transfer, error) {
	var all []*transfer
	if err := c.get(path("transfers"), &all); err != nil {
		return nil, err
	}
	var wanted transferRequest // in the form that decoding gives
	text, _ := json.Marshal(request)
	if err := json.Unmarshal(text, &wanted); err != nil {
		return nil, err
	}
	for _, t := range all {
		if t.Vhost != c.vhost || t.Queue != source || !reflect.DeepEqual(t.transferRequest, wanted) {
			continue
		}
		switch t.State {
		case "running":
			return t, nil
		case "paused":
			return t, c.do(http.MethodPost, path("transfers", t.ID, "resume"), nil, nil)
		}
	}
	return nil, nil
}

// isUnanswered reports whether a request has failed without a refusal by the node, which may therefore have carried it out.
func isUnanswered(err error) bool {
	_, isRefusal := errors.AsType[*nodeclient.Error](err)
	return err != nil && !isRefusal
}

// follow shows the progress of a transfer until it has ended, and fails unless it is done. The transfer goes on without the
// command, so the command does not give up at a proxy's error, least of all when it is to stop the transfer.
func (c *call) follow(interrupted context.Context, t *transfer) error {
	verb, doing, participle := t.verbs()
	bar := terminal.NewSteps(c.errOut, doing, "message")
	stopped := ""
	err := c.poll(func() (done bool, err error) {
		err = importer.Persist(c.ctx, func() (err error) {
			t.response, err = c.fetch(path("transfers", t.ID), t)
			return err
		})
		if err != nil {
			return false, err
		}
		switch {
		case t.Limit > 0:
			bar.Set(t.Moved, min(t.Limit, t.Total))
		default:
			bar.Set(min(t.Examined, t.Total), t.Total)
		}
		switch {
		case t.State != "running" && t.State != "paused":
			return true, nil
		case stopped != "":
			return false, nil
		case interrupted.Err() != nil:
			stopped = "it was interrupted"
		case t.State == "paused" && t.Error != "": // the broker has given up waiting for the destination
			stopped = t.Error
		default:
			return false, nil
		}
		err = importer.Persist(c.ctx, func() error { return c.do(http.MethodPost, path("transfers", t.ID, "stop"), nil, nil) })
		if !nodeclient.HasStatus(err, http.StatusBadRequest) {
			return false, err
		}
		return false, nil // the transfer has just ended by itself
	})
	bar.End()
	switch {
	case nodeclient.HasStatus(err, http.StatusNotFound):
		err = errors.New("the transfer is gone, probably because its node has stopped")
	case isUnanswered(err):
		err = fmt.Errorf("%w. The transfer goes on if its node still runs", err)
	}
	moved := terminal.Counted(t.Moved, "message")
	switch {
	case err != nil && t.Action == "delete":
		return fmt.Errorf("%w. At least %s had been %s; repeat the command to delete the rest", err, moved, participle)
	case err != nil:
		return fmt.Errorf("%w. At least %s had moved, and none is lost; repeat the command to move the rest", err, moved)
	case t.State != "done":
		why := cmp.Or(stopped, t.Error, "somebody stopped it")
		return fmt.Errorf("the transfer ended after %s: %s. The others are still in %q; repeat the command to %s them", moved, why, t.Queue, verb)
	}
	return nil
}

// checkNoneStayed fails if a transfer that is done has left messages behind which it should have moved.
func (c *call) checkNoneStayed(t *transfer) error {
	if t.Failed > 0 {
		_, _, participle := t.verbs()
		return fmt.Errorf("%s could not be %s, and stayed in %q. The last error was: %s", terminal.Counted(t.Failed, "message"), participle, t.Queue, t.Error)
	}
	skipped := min(t.Total, cmp.Or(t.Limit, t.Total)) - t.Moved
	if skipped <= 0 || len(t.Filter) > 0 {
		return nil
	}
	left, err := c.depth(t.Queue) // the skipped messages may have been consumed or have expired
	if err != nil || left == 0 {
		return err
	}
	return fmt.Errorf("%s stayed in %q, because a transfer skips those that consumers hold; stop the consumers, and repeat the command",
		terminal.Counted(min(left, skipped), "message"), t.Queue)
}

package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/units"
)

const traceHelp = `Follow messages from publish to acknowledgement or discard.

The command prints a line for each step of the matching messages, on all nodes, until Ctrl-C,
--timeout or --count events. --json prints one object for each line.`

// traceFields lists the fields of an event that a line shows, in order.
var traceFields = []string{
	"count", "reason", "dead_lettered", "queue", "queues", "exchange", "routing_key", "message_id", "redelivered", "auto_ack",
	"user", "connection_name", "connection", "node", "payload",
}

// tracer holds the flags of amqpd trace.
type tracer struct {
	exchange, queue, key, header, messageID string
	count                                   int
	timeout                                 time.Duration
}

func traceCommand() *cobra.Command {
	var t tracer
	cmd := &cobra.Command{
		Use:   "trace",
		Short: "Follow messages from publish to acknowledgement or discard",
		Long:  traceHelp,
		Example: `  amqpd trace --queue orders --timeout 10s
  amqpd trace --exchange events --key 'order.*' --count 20`,
	}
	flags := cmd.Flags()
	flags.StringVar(&t.exchange, "exchange", "", "only messages of the exchange with this `name`")
	flags.StringVar(&t.queue, "queue", "", "only messages of the queue with this `name`")
	flags.StringVar(&t.key, "key", "", "only messages whose routing key fits this key or topic `pattern`")
	flags.StringVar(&t.header, "header", "", "only messages with this header, as a `name` or name=value")
	flags.StringVar(&t.messageID, "message-id", "", "only messages with this `id`")
	flags.IntVar(&t.count, "count", 0, "end after this `number` of events")
	flags.VarP(units.TimeoutFlag(&t.timeout), "timeout", "t", "end after this `duration`, such as 30s")
	return newCommand(cmd, t.run)
}

func (t *tracer) run(c *call, _ []string) error {
	if t.count < 0 {
		return usageError("--count must be a number of events")
	}
	if err := c.connect(); err != nil {
		return err
	}
	ctx, release := c.watchSignals()
	defer release()
	if t.timeout > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, t.timeout)
		defer cancel()
	}
	body, err := c.node.Open(ctx, path("trace", c.vhost)+"?"+t.filter(c.cmd.Flags().Changed("exchange")).Encode())
	if err != nil {
		return err
	}
	defer body.Close()
	lines := bufio.NewScanner(body)
	for seen := 0; lines.Scan() && ctx.Err() == nil; {
		text, isEvent := bytes.CutPrefix(lines.Bytes(), []byte("data: "))
		if !isEvent {
			continue
		}
		var e object
		if err := json.Unmarshal(text, &e); err != nil {
			return fmt.Errorf("the trace broke off: %w", err)
		}
		if e["event"] == "ended" {
			return fmt.Errorf("the trace has ended: %v", e["reason"])
		}
		line := string(text)
		if !c.json {
			line = traceLine(e)
		}
		if _, err := fmt.Fprintln(c.out, line); err != nil {
			return err
		}
		if e["digest"] != nil { // not a notice
			seen++
		}
		if t.count > 0 && seen == t.count {
			return nil
		}
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("the trace broke off: %w", cmp.Or(lines.Err(), io.ErrUnexpectedEOF))
}

func (t *tracer) filter(namesExchange bool) url.Values {
	key := "routing_key"
	if strings.ContainsAny(t.key, "*#") {
		key = "routing_key_pattern"
	}
	exchange := t.exchange
	if exchange == "" && namesExchange {
		exchange = "amq.default"
	}
	return url.Values{
		"exchange": {exchange}, "queue": {t.queue}, key: {t.key}, "header": {t.header}, "message_id": {t.messageID},
	}
}

// traceLine formats an event. It quotes what publishers control, so that nothing reaches the terminal unescaped.
func traceLine(e object) string {
	at, _ := time.Parse(time.RFC3339Nano, fmt.Sprint(e["time"]))
	var line strings.Builder
	fmt.Fprintf(&line, "%s %-12s", at.Local().Format("15:04:05.000"), e["event"])
	for _, key := range traceFields {
		switch v := e[key].(type) {
		case nil:
		case bool:
			fmt.Fprintf(&line, " %s", key)
		case float64:
			fmt.Fprintf(&line, " %s=%s", key, strconv.FormatFloat(v, 'f', -1, 64))
		default:
			fmt.Fprintf(&line, " %s=%q", key, v)
		}
	}
	return strings.TrimSpace(line.String())
}

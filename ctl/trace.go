package ctl

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/url"
	"strconv"
	"strings"
	"time"
)

const traceDetails = `Prints a line for each step of the matching messages, on all nodes, until Ctrl-C, --timeout or
--count events. --key takes a routing key or a topic pattern, and --header a name or name=value.
--formatter json prints one object per line.

`

// traceFields lists the fields of an event that a line shows, in order.
var traceFields = []string{
	"count", "reason", "dead_lettered", "queue", "queues", "exchange", "routing_key", "message_id", "redelivered", "auto_ack",
	"user", "connection_name", "connection", "node", "payload",
}

// traceMessages implements amqpd trace.
func traceMessages(c *call) error {
	limit, err := c.number("count", 0)
	if err != nil || limit < 0 {
		return c.misused("--count must be a number of events.")
	}
	stop := c.endOnSignal()
	defer stop()
	body, err := c.node.Open(c.ctx, path("trace", c.vhost)+"?"+c.traceFilter().Encode())
	if err != nil {
		return err
	}
	defer body.Close()
	lines := bufio.NewScanner(body)
	for seen := 0; lines.Scan() && c.ctx.Err() == nil; {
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
		if c.formatter != "json" {
			line = traceLine(e)
		}
		if _, err := fmt.Fprintln(c.Out, line); err != nil {
			return err
		}
		if e["digest"] != nil { // not a notice
			seen++
		}
		if limit > 0 && seen == limit {
			return nil
		}
	}
	if c.ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("the trace broke off: %w", cmp.Or(lines.Err(), io.ErrUnexpectedEOF))
}

func (c *call) traceFilter() url.Values {
	key := "routing_key"
	if strings.ContainsAny(c.text("key"), "*#") {
		key = "routing_key_pattern"
	}
	exchange := c.text("exchange")
	if exchange == "" && c.own.Changed("exchange") {
		exchange = "amq.default"
	}
	return url.Values{
		"exchange": {exchange}, "queue": {c.text("queue")}, key: {c.text("key")}, "header": {c.text("header")}, "message_id": {c.text("message-id")},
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

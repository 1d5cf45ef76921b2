package ctl

import (
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"amqpd/internal/cli/binnotes"
)

// pauseQueue returns pause_queue or resume_queue.
func pauseQueue(doing, action string) func(*call) error {
	return func(c *call) error {
		c.banner("%s queue '%s' in vhost '%s' ...", doing, c.args[0], c.vhost)
		return c.namingQueue(c.put(path("queues", c.vhost, c.args[0], action), object{}))
	}
}

// namingQueue replaces the API's bare 404 for the queue in the first argument.
func (c *call) namingQueue(err error) error {
	if hasStatus(err, http.StatusNotFound) {
		return fail(exitUnavailable, "Queue '%s' was not found in virtual host '%s', or its node is down", c.args[0], c.vhost)
	}
	return err
}

// listedMessages is the number of messages that list_messages shows by default.
const listedMessages = 100

// listMessages implements list_messages.
func listMessages(c *call) error {
	limit, err := c.number("limit", listedMessages)
	if err != nil {
		return err
	}
	c.banner("Listing messages of queue '%s' in vhost '%s' ...", c.args[0], c.vhost)
	r := rows{columns: []string{"position", "state", "routing_key", "message_id", "payload_bytes", "due_at"}}
	query := url.Values{"state": {c.text("state")}, "message_id": {c.text("message-id")}, "truncate": {"0"}}
	for more := true; more && limit > 0; {
		var page struct {
			Messages []object
			Cursor   string
		}
		query.Set("limit", strconv.Itoa(min(limit, peekPage)))
		if err := c.get(path("queues", c.vhost, c.args[0], "browse")+"?"+query.Encode(), &page); err != nil {
			return c.namingQueue(err)
		}
		for _, m := range page.Messages {
			properties, _ := m["properties"].(map[string]any) // [] if there are none
			due := ""
			if ms, err := strconv.ParseInt(fmt.Sprint(m["due_at"]), 10, 64); err == nil {
				due = time.UnixMilli(ms).Format(time.RFC3339)
			}
			r.list = append(r.list, []any{m["position"], m["state"], m["routing_key"], properties["message_id"], m["payload_bytes"], due})
		}
		query.Set("cursor", page.Cursor)
		more, limit = page.Cursor != "", limit-len(page.Messages)
	}
	defer c.remark("amqpd queue peek shows the bodies of the messages.")
	return c.print(r)
}

// actOnMessages returns a command that applies an action to the messages at the positions in its arguments.
func actOnMessages(doing, action, needs string) func(*call) error {
	return func(c *call) error {
		c.banner("%s messages of queue '%s' in vhost '%s' ...", doing, c.args[0], c.vhost)
		if action == "delete" {
			c.watchBin(binnotes.Scope{Vhost: c.vhost, Queue: c.args[0]}, true)
		}
		var result struct{ Skipped []uint64 }
		err := c.node.do(c.ctx, http.MethodPost, path("queues", c.vhost, c.args[0], "messages"), object{"action": action, "positions": c.args[1:]}, &result)
		if err == nil && len(result.Skipped) > 0 {
			return fail(exitUnavailable, "Skipped the positions %v, where the queue has no %s. list_messages shows the positions", result.Skipped, needs)
		}
		return c.namingQueue(err)
	}
}

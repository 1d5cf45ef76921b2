package ctl

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"amqpd/internal/cli/binnotes"
)

// errNoQueue is RabbitMQ's error for a queue that does not exist.
var errNoQueue = errors.New("not_found")

// purgeQueue implements rabbitmqctl purge_queue.
func purgeQueue(c *call) error {
	c.banner("Purging queue '%s' in vhost '%s' ...", c.args[0], c.vhost)
	var q struct {
		Ready int `json:"messages_ready"`
	}
	_ = c.get(path("queues", c.vhost, c.args[0])+"?columns=messages_ready", &q) // the purge reports its own errors
	c.watchBin(binnotes.Scope{Vhost: c.vhost, Queue: c.args[0]}, q.Ready > 0)
	err := c.delete(path("queues", c.vhost, c.args[0], "contents"))
	if hasStatus(err, http.StatusNotFound) {
		return errNoQueue
	}
	return err
}

// deleteQueue implements rabbitmqctl delete_queue.
func deleteQueue(c *call) error {
	var conditions, asked []string
	for _, cond := range []struct{ flag, words string }{{"if-empty", "if queue is empty "}, {"if-unused", "if queue is unused "}} {
		if c.flag(cond.flag) {
			conditions = append(conditions, cond.words)
			asked = append(asked, cond.flag+"=true")
		}
	}
	c.banner("Deleting queue '%s' on vhost '%s' %s...", c.args[0], c.vhost, strings.Join(conditions, "and "))
	where := path("queues", c.vhost, c.args[0])
	var q struct {
		Ready     int `json:"messages_ready"`
		Consumers int `json:"consumers"`
	}
	err := c.get(where, &q)
	if err == nil {
		c.watchBin(binnotes.Scope{Vhost: c.vhost, Queue: c.args[0]}, q.Ready > 0)
		err = c.delete(where + "?" + strings.Join(asked, "&"))
	}
	switch {
	case hasStatus(err, http.StatusNotFound):
		return fail(exitUsage, "Queue not found")
	case hasStatus(err, http.StatusBadRequest) && strings.HasSuffix(err.Error(), "not empty"):
		return fail(exitUsage, "Queue is not empty")
	case hasStatus(err, http.StatusBadRequest) && strings.HasSuffix(err.Error(), "in use"):
		return fail(exitUsage, "Queue is in use")
	case err != nil:
		return err
	}
	fmt.Fprintf(c.Out, "Queue was successfully deleted with %d ready messages\n", q.Ready)
	return nil
}

// syncQueue implements rabbitmqctl sync_queue.
func syncQueue(c *call) error {
	c.banner("Synchronising queue '%s' in vhost '%s' ...", c.args[0], c.vhost)
	mirrors, _, err := c.mirrors()
	if err != nil {
		return err
	}
	if mirrors == nil {
		return errors.New("not_mirrored")
	}
	return c.post(path("queues", c.vhost, c.args[0], "actions"), object{"action": "sync"})
}

// cancelSyncQueue implements rabbitmqctl cancel_sync_queue.
func cancelSyncQueue(c *call) error {
	c.banner("Stopping synchronising queue '%s' in vhost '%s' ...", c.args[0], c.vhost)
	mirrors, synced, err := c.mirrors()
	if err != nil {
		return err
	}
	if len(mirrors) == len(synced) {
		fmt.Fprintln(c.Out, "not_syncing")
		return nil
	}
	return c.post(path("queues", c.vhost, c.args[0], "actions"), object{"action": "cancel_sync"})
}

// mirrors returns the mirror nodes of the queue named by the first argument, or nil if it is not
// mirrored, and those that are in sync.
func (c *call) mirrors() (all, synced []string, err error) {
	var q struct {
		Type   string
		All    []string `json:"slave_nodes"`
		Synced []string `json:"synchronised_slave_nodes"`
	}
	err = c.get(path("queues", c.vhost, c.args[0]), &q)
	switch {
	case hasStatus(err, http.StatusNotFound):
		err = errNoQueue
	case q.Type == "quorum":
		err = errors.New("quorum_queue_not_supported")
	}
	return q.All, q.Synced, err
}

// listUnresponsiveQueues implements rabbitmqctl list_unresponsive_queues. The list is always empty,
// because queues are not processes that could hang.
func listUnresponsiveQueues(c *call) error {
	c.banner("Listing unresponsive queues for vhost %s ...", c.vhost)
	return nil
}

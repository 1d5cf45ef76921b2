package quotas

import (
	"net/http"
	"path/filepath"
	"regexp"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// retiredSource is like waitingLetters, but the queue, which is not durable, has expired. It returns the queue's new name.
func retiredSource(t *testing.T) (*node.Node, string) {
	n, c := limited(t, "a", "b", "c")
	_, err := c.QueueDeclare("source", false, false, false, false, amqp.Table{"x-dead-letter-exchange": "amq.fanout"})
	must.OK(t, err)
	c.send("", "source", fitting, bodySize)
	n.Ask(http.MethodPut, "/api/policies/%2F/none", `{"pattern":"source","definition":{"max-length":0}}`)
	n.AwaitLog("dead letters wait")
	n.Ask(http.MethodPut, "/api/policies/%2F/none", `{"pattern":"source","definition":{"expires":100}}`)
	awaitGone(t, n, "source")
	return n, regexp.MustCompile(`amq\.retired\.\d+`).FindString(string(n.Ask(http.MethodGet, "/api/queues?columns=name", "")))
}

// Otherwise a tenant could exceed its limits by letting queues expire.
func TestRetired_CountsTowardsTheLimits(t *testing.T) {
	t.Parallel()
	n, name := retiredSource(t)
	n.Shows("/api/disk-use/%2F", name)
	limit(n, "vhost-limits/%2F/max-queues", 4)
	status, _ := n.Request(http.MethodPut, "/api/queues/%2F/other", `{"durable":true}`)
	must.Equal(t, status, http.StatusBadRequest)

	n.Ask(http.MethodDelete, "/api/queues/%2F/"+name, "")
	declare(n, "%2F/other", "classic")
	must.Await(t, func() (bool, any) {
		for _, target := range []string{"a", "b", "c"} { // dead letters may still arrive
			n.Ask(http.MethodDelete, "/api/queues/%2F/"+target+"/contents", "")
		}
		left := stored(t, n, "%2F")
		return left == kinds{}, left
	})
}

func TestRetired_IsInABackupOfAFullVhost(t *testing.T) {
	t.Parallel()
	n, _ := retiredSource(t)
	file := filepath.Join(t.TempDir(), "backup")
	run := func(on *node.Node, arguments ...string) {
		out, code := amqpd.Run(t, append(arguments, file, "--data-dir", on.Data())...)
		if code != 0 {
			t.Fatalf("%s: exit code %d: %s", arguments, code, out)
		}
	}
	run(n, "backup")
	for _, to := range []*node.Node{n, amqpd.Start(t)} {
		run(to, "restore", "--replace", "--yes")
		to.Ask(http.MethodDelete, "/api/"+sizeLimit, "")
		c := dial(t, to, "/")
		for _, name := range []string{"a", "b", "c"} {
			must.Eventually(t, "all arrive in "+name, func() bool { // one that had reached some of its targets goes to all again
				q, err := c.QueueDeclarePassive(name, true, false, false, false, nil)
				return err == nil && q.Messages >= fitting
			})
		}
	}
}

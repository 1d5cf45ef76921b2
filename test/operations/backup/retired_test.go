package backup

import (
	"net/http"
	"path/filepath"
	"regexp"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func retiredQueues(n *node.Node) []string {
	return regexp.MustCompile(`amq\.retired\.[^"]+`).FindAllString(string(n.Ask(http.MethodGet, "/api/queues?columns=name", "")), -1)
}

// retire leaves a retired queue with dead letters for the missing queue "work". A policy gives it its exchange.
func retire(t *testing.T, n *node.Node, queue string, letters int) {
	t.Helper()
	setPolicy := func(more string) {
		n.Ask(http.MethodPut, "/api/policies/%2F/"+queue, `{"pattern":"^`+queue+`$","definition":{`+more+
			`"dead-letter-exchange":"","dead-letter-routing-key":"work","dead-letter-strategy":"at-least-once","overflow":"reject-publish"}}`)
	}
	setPolicy("")
	fill(t, n, queue, amqp.Table{"x-queue-type": "quorum", "x-message-ttl": 0}, letters, 10)
	setPolicy(`"expires":100,`)
	n.Shows("/api/queues?columns=arguments", `"x-amqpd-retired-from":"`+queue+`"`)
}

// deliverRetired declares the queue "work", and returns its length once no retired queue is left.
func deliverRetired(t *testing.T, n *node.Node) int {
	t.Helper()
	fill(t, n, "work", nil, 0, 0)
	must.Eventually(t, "no retired queue is left", func() bool { return retiredQueues(n) == nil })
	return ready(t, n, "work")
}

func TestRetired_ReplaceKeepsOneCopy(t *testing.T) {
	t.Parallel()
	for _, nodes := range [][]*node.Node{{amqpd.Start(t)}, amqpd.StartCluster(t, 3).Nodes} {
		n, file := nodes[len(nodes)-1], filepath.Join(t.TempDir(), "backup")
		fill(t, n, "orders", nil, 3, 10)
		retire(t, nodes[0], "pay", 5)
		run(t, n, 0, args("backup", file), "8 messages")
		run(t, n, 0, args("restore", "--append", file), "Restored 8 messages")
		n.Ask(http.MethodPut, "/api/vhost-limits/%2F/max-queues", `{"value":2}`)
		for range 2 {
			run(t, n, 0, args("restore", "--replace", "--yes", file), "Restored 8 messages")
		}
		n.Ask(http.MethodDelete, "/api/vhost-limits/%2F/max-queues", "")
		must.Equal(t, []int{ready(t, n, "orders"), deliverRetired(t, n)}, []int{3, 5})
	}
}

func TestRetired_OnlyAppendDuplicates(t *testing.T) {
	t.Parallel()
	n, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	retire(t, n, "pay", 5)
	run(t, n, 0, args("backup", file))
	run(t, n, 65, args("restore", file), "still has dead letters that are in the archive", "Nothing was changed")
	run(t, n, 0, args("restore", "--replace", "--dry-run", file))
	run(t, n, 0, args("restore", "--append", file))
	run(t, n, 0, args("backup", file), "10 messages")
	run(t, n, 0, args("restore", "--append", file))
	must.Equal(t, deliverRetired(t, n), 20)
	run(t, n, 0, args("restore", file), "Restored 10 messages")
	must.Equal(t, deliverRetired(t, n), 30)
}

func TestRetired_AnotherQueueWithTheSameNumberStays(t *testing.T) {
	t.Parallel()
	from, to, file := amqpd.Start(t), amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	retire(t, from, "pay", 5)
	retire(t, to, "mail", 2)
	must.Equal(t, retiredQueues(to), retiredQueues(from))
	run(t, from, 0, args("backup", file))
	run(t, to, 0, args("restore", file))
	run(t, to, 0, args("restore", "--replace", "--yes", file))
	must.Equal(t, deliverRetired(t, to), 7)
}

func TestRetired_ThePlanUsesItsDeclaredName(t *testing.T) {
	t.Parallel()
	from, to, file := amqpd.Start(t), amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	retire(t, to, "pay", 5)
	from.Ask(http.MethodPut, "/api/operator-policies/%2F/all", `{"pattern":"","definition":{"expires":50}}`)
	run(t, from, 0, args("backup", file))
	run(t, to, 0, args("restore", file))
	from.Ask(http.MethodPut, "/api/policies/%2F/pay", `{"pattern":"^pay$","definition":{"max-length":9}}`)
	run(t, from, 0, args("backup", file))
	run(t, to, 65, args("restore", file), "it would lose its dead-letter exchange, with 5 messages")
}

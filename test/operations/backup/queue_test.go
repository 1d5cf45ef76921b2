package backup

import (
	"net/http"
	"path/filepath"
	"slices"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

const routedDefinitions = `{
	"users":[{"name":"leaver","password":"p","tags":""}],
	"vhosts":[{"name":"shop"}],
	"permissions":[{"user":"guest","vhost":"shop","configure":".*","write":".*","read":".*"}],
	"policies":[{"vhost":"/","name":"mirror","pattern":"^mirrored$","definition":{"ha-mode":"all","message-ttl":86400000}}],
	"exchanges":[{"vhost":"/","name":"events","type":"topic"}],
	"queues":[{"vhost":"shop","name":"mirrored"},{"vhost":"shop","name":"carts"},{"vhost":"/","name":"dropped"}],
	"bindings":[{"vhost":"/","source":"events","destination":"mirrored","destination_type":"queue","routing_key":"m"},
		{"vhost":"/","source":"amq.topic","destination":"quorum","destination_type":"queue","routing_key":"q"},
		{"vhost":"/","source":"events","destination":"log","destination_type":"queue","routing_key":"#"},
		{"vhost":"/","source":"events","destination":"dropped","destination_type":"queue","routing_key":"d"}]}`

// backUpRouted fills a node with queues of every type, and returns an archive of it.
func backUpRouted(t *testing.T, n *node.Node) (file string) {
	fill(t, n, "mirrored", nil, 3, 10)
	fill(t, n, "quorum", quorum, 4, 10)
	fill(t, n, "log", streamType, 5, 10)
	fill(t, n, "other", nil, 6, 10)
	n.Ask(http.MethodPost, "/api/definitions", routedDefinitions)
	file = filepath.Join(t.TempDir(), "backup")
	run(t, n, 0, args("backup", file), "18 messages")
	return file
}

func TestQueue_BringsBackOnlyTheNamedQueues(t *testing.T) {
	t.Parallel()
	for _, nodes := range [][]*node.Node{{amqpd.Start(t)}, amqpd.StartCluster(t, 3).Nodes} {
		n := nodes[len(nodes)-1]
		file := backUpRouted(t, n)
		fill(t, n, "other", nil, 1, 10)
		for _, path := range []string{"users/leaver", "queues/%2F/dropped", "queues/shop/mirrored"} {
			n.Ask(http.MethodDelete, "/api/"+path, "")
		}
		want := definitionsOf(t, n)
		for _, queue := range []string{"mirrored", "quorum", "log"} {
			n.Ask(http.MethodDelete, "/api/queues/%2F/"+queue, "")
		}
		without := definitionsOf(t, n)
		restore := args("restore", "--queue", "mirrored", "--queue=quorum", file, "--queue", "log", "--queue", "log")

		run(t, n, 0, append(slices.Clone(restore), "--dry-run"), "3 queues, 3 bindings", "would restore 12 messages")
		must.Equal(t, definitionsOf(t, n), without)
		run(t, n, 0, restore, "Restored 12 messages")
		must.Equal(t, definitionsOf(t, n), want)
		run(t, n, 65, restore, "queue 'quorum' in vhost '/' already has 4 messages", "Nothing was changed")
		run(t, n, 0, append(slices.Clone(restore), "--replace", "--yes"), "Restored 12 messages")
		must.Equal(t, definitionsOf(t, n), want)
		run(t, n, 0, args("restore", "--queue", "quorum", "--append", "--again", file), "Restored 4 messages")

		must.Equal(t, []int{ready(t, n, "quorum"), ready(t, n, "log"), ready(t, n, "other")}, []int{8, 5, 7})
		expectQueue(t, n, "mirrored", 3)
		leader(t, nodes, "quorum")
	}
}

func TestQueue_SaysWhatItCannotBringBack(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	file := backUpRouted(t, n)
	for _, path := range []string{"queues/%2F/mirrored", "exchanges/%2F/events", "vhosts/shop"} {
		n.Ask(http.MethodDelete, "/api/"+path, "")
	}
	n.Ask(http.MethodPut, "/api/policies/%2F/mirror", `{"pattern":"^mirrored$","definition":{"max-length":2}}`)
	before := definitionsOf(t, n)

	run(t, n, 65, args("restore", "--queue", "mirrored", "--queue", "quorom", file), "no queue 'quorom'", "did you mean 'quorum'?")
	run(t, n, 65, args("restore", "--queue", "", "--replace", file), "no queue ''")
	run(t, nil, 65, args("restore", "--check", "--queue", "carts", file), "in vhost 'shop', which --vhost selects")
	run(t, nil, 0, args("restore", "--check", "--queue", "other", file), "6 messages for queue 'other'")
	run(t, n, 65, args("restore", "--queue", "carts", "--vhost", "shop", file), "the node has no vhost 'shop'")
	run(t, n, 78, args("restore", "--queue", "mirrored", "--overwrite", file), "excludes --overwrite")
	run(t, n, 65, args("restore", "--queue", "mirrored", file), "max-length would be 2, with 3 messages", "--discard")
	must.Equal(t, definitionsOf(t, n), before)

	n.Ask(http.MethodDelete, "/api/policies/%2F/mirror", "")
	run(t, n, 0, args("restore", "--queue", "mirrored", file), "from exchange 'events' to queue 'mirrored' with key 'm'", "ha-mode all -> none")
	must.Equal(t, []int{ready(t, n, "mirrored"), statusOf(n, "/api/exchanges/%2F/events")}, []int{3, http.StatusNotFound})
	n.Ask(http.MethodPut, "/api/vhosts/shop", "{}")
	run(t, n, 0, args("restore", "--queue", "carts", "--vhost", "shop", file), "Restored 0 messages")
	must.Equal(t, []int{statusOf(n, "/api/queues/shop/carts"), statusOf(n, "/api/queues/shop/mirrored")}, []int{http.StatusOK, http.StatusNotFound})
}

// Deleting a stream also deletes an auto-delete exchange that has no other binding.
func TestQueue_ReplacedStreamKeepsItsAutoDeleteExchange(t *testing.T) {
	t.Parallel()
	n, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	fill(t, n, "log", streamType, 5, 10)
	ch := n.Channel()
	must.OK(t, ch.ExchangeDeclare("passing", amqp.ExchangeFanout, true, true, false, false, nil))
	must.OK(t, ch.QueueBind("log", "", "passing", false, nil))
	run(t, n, 0, args("backup", file))
	must.OK(t, ch.QueueBind("log", "newer", "amq.topic", false, nil))
	want := definitionsOf(t, n)
	run(t, n, 0, args("restore", "--queue", "log", "--replace", "--yes", file), "Restored 5 messages")
	must.Equal(t, definitionsOf(t, n), want)
}

func TestQueue_KilledAndRepeatedPausesNoLink(t *testing.T) {
	t.Parallel()
	const count = 1000
	n, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	fill(t, n, "lost", nil, count, 6000)
	fill(t, n, "to", nil, 0, 0)
	n.Ask(http.MethodPut, "/api/parameters/shovel/%2F/s", `{"value":{"src-uri":"amqp://","src-queue":"from","dest-uri":"amqp://","dest-queue":"to"}}`)
	n.Shows("/api/shovels", `"running"`)
	run(t, n, 0, args("backup", file))
	n.Ask(http.MethodDelete, "/api/queues/%2F/lost", "")

	restore := amqpd.Command("restore", "--queue", "lost", file, "--data-dir", n.Data())
	must.OK(t, restore.Start())
	must.Eventually(t, "the queue is declared", func() bool { return statusOf(n, "/api/queues/%2F/lost") == http.StatusOK })
	_ = restore.Process.Kill() // the restore may have finished
	_ = restore.Wait()
	fill(t, n, "from", nil, 2, 10)
	must.Eventually(t, "the shovel moves messages", func() bool { return ready(t, n, "to") == 2 })

	run(t, n, 0, args("restore", "--queue", "lost", "--replace", "--yes", file), "Restored 1,000 messages")
	expectQueue(t, n, "lost", count)
}

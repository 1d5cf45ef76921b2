package backup

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

var streamType = amqp.Table{"x-queue-type": "stream"}

const shopDefinitions = `{
	"users":[{"name":"app","password":"p","tags":"management"}],
	"vhosts":[{"name":"spare"}],
	"permissions":[{"user":"app","vhost":"/","configure":"","write":".*","read":""}],
	"policies":[{"vhost":"/","name":"cap","pattern":"^q$","definition":{"max-length":1000}}],
	"exchanges":[{"vhost":"/","name":"orders","type":"topic"},
		{"vhost":"/","name":"later","type":"x-delayed-message","arguments":{"x-delayed-type":"direct"}}],
	"queues":[{"vhost":"/","name":"empty"},{"vhost":"/","name":"unused","arguments":{"x-queue-type":"stream"}}],
	"bindings":[{"vhost":"/","source":"orders","destination":"empty","destination_type":"queue","routing_key":"#"},
		{"vhost":"/","source":"later","destination":"unused","destination_type":"queue","routing_key":"k"}]}`

// definitionsOf returns the exported objects in sorted order.
func definitionsOf(t *testing.T, n *node.Node) (objects []string) {
	var sections map[string]any
	must.OK(t, json.Unmarshal(n.Ask(http.MethodGet, "/api/definitions", ""), &sections))
	for name, section := range sections {
		items, _ := section.([]any)
		for _, item := range items {
			objects = append(objects, fmt.Sprint(name, item))
		}
	}
	slices.Sort(objects)
	return objects
}

// expectQueue consumes a queue, which must have just the messages of one call of fill.
func expectQueue(t *testing.T, n *node.Node, queue string, count int) {
	t.Helper()
	if got := ready(t, n, queue); got != count {
		t.Fatalf("queue %q has %d messages, want %d", queue, got, count)
	}
	ch := n.Channel()
	defer ch.Close()
	deliveries, err := ch.Consume(queue, "", true, false, false, false, nil)
	must.OK(t, err)
	for i := range count {
		must.Equal(t, (<-deliveries).MessageId, strconv.Itoa(i))
	}
}

func TestReplace_KilledAndRepeated(t *testing.T) {
	t.Parallel()
	t.Run("node", func(t *testing.T) { killAndRepeat(t, amqpd.Start(t)) })
	t.Run("cluster", func(t *testing.T) { killAndRepeat(t, amqpd.StartCluster(t, 3).Nodes...) })
}

func killAndRepeat(t *testing.T, nodes ...*node.Node) {
	const count, size = 200, 6000
	n, file := nodes[0], filepath.Join(t.TempDir(), "backup")
	n.Ask(http.MethodPost, "/api/definitions", shopDefinitions)
	fill(t, nodes[len(nodes)-1], "q", nil, count, size)
	fill(t, n, "quorum", quorum, count, size)
	fill(t, n, "stream", streamType, count, size)
	retire(t, n, "pay", 5)
	n.Ask(http.MethodPost, "/api/exchanges/%2F/later/publish",
		`{"routing_key":"","payload":"x","payload_encoding":"string","properties":{"delivery_mode":2,"headers":{"x-delay":36000000}}}`)
	archived := fmt.Sprint("and ", 3*count+5+1, " messages")
	run(t, n, 0, args("backup", file), archived)
	definitions := definitionsOf(t, n)
	restore := func() time.Duration {
		began := time.Now()
		run(t, n, 0, args("restore", "--replace", "--yes", file))
		return time.Since(began)
	}
	took := restore() // this also leaves a record of the import, as a migration does

	first, killed := testseed.Value(), 0
	for i := range node.Setting(t, "RESTORE_SEEDS", 3) {
		t.Log("seed", first+i)
		random := rand.New(rand.NewPCG(first+i, 0))
		fill(t, n, "quorum", quorum, 3, 1)
		limitLength(n, 7)
		for _, path := range []string{
			"users/app", "vhosts/spare", "exchanges/%2F/orders", "exchanges/%2F/later", "queues/%2F/empty", "queues/%2F/quorum", "queues/%2F/stream",
		} {
			if random.IntN(2) == 0 {
				n.Ask(http.MethodDelete, "/api/"+path, "")
			}
		}
		for range 1 + random.IntN(3) {
			command := amqpd.Command("restore", "--replace", "--yes", file, "--data-dir", nodes[random.IntN(len(nodes))].Data())
			must.OK(t, command.Start())
			time.AfterFunc(time.Duration(random.Float64()*float64(took)), func() { command.Process.Kill() })
			command.Wait()
			switch code := command.ProcessState.ExitCode(); {
			case code < 0:
				killed++
			case code > 0:
				t.Fatalf("a restore that was not killed has the exit code %d", code)
			}
		}
		took = restore()

		must.Equal(t, definitionsOf(t, n), definitions)
		run(t, n, 0, args("backup", file+".after"), archived)
		expectQueue(t, n, "q", count)
		expectQueue(t, n, "quorum", count)
		expectStream(t, n, "stream", count, count)
	}
	t.Log(killed, "restores were killed")
	must.Equal(t, deliverRetired(t, n), 5)
}

func TestReplace_AloneResetsAVirtualHost(t *testing.T) {
	t.Parallel()
	n, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	n.Ask(http.MethodPut, "/api/vhosts/v", "{}")
	run(t, n, 0, args("backup", file))
	archived := definitionsOf(t, n)
	n.Ask(http.MethodPut, "/api/vhosts/v", `{"description":"shop","tags":"live","default_queue_type":"quorum"}`)
	changed := definitionsOf(t, n)
	run(t, n, 0, args("restore", file))
	must.Equal(t, definitionsOf(t, n), changed)
	run(t, n, 0, args("restore", "--replace", "--yes", file))
	must.Equal(t, definitionsOf(t, n), archived)
}

func TestReplace_PlanNamesPurgesLoginsAndOmissions(t *testing.T) {
	t.Parallel()
	n, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	n.Ask(http.MethodPost, "/api/definitions", shopDefinitions)
	run(t, n, 0, args("backup", file))
	run(t, n, 0, args("restore", file))
	for _, path := range []string{"users/app", "exchanges/%2F/orders", "queues/%2F/unused"} {
		n.Ask(http.MethodDelete, "/api/"+path, "")
	}
	n.Ask(http.MethodPut, "/api/exchanges/%2F/orders", `{"type":"fanout"}`)
	fill(t, n, "unused", amqp.Table{"x-queue-type": "stream", "x-max-age": "1h"}, 4, 1)
	fill(t, n, "empty", nil, 18, 1)
	_, _, err := n.Channel().Get("empty", false)
	must.OK(t, err)

	run(t, n, 0, args("restore", "--quiet", file), "only with --overwrite or --replace:\nuser 'app'")
	plan := []string{
		"add     user 'app'", "update  queue 'unused'",
		"purge   queue 'empty' in vhost '/': 18 messages now, 0 messages in the archive", "purge   stream 'unused' in vhost '/': 4 messages now",
		"delete them and restore with --replace:\nexchange 'orders' in vhost '/'",
	}
	run(t, n, 0, args("restore", "--replace", "--dry-run", file), plan...)
	run(t, n, 0, args("restore", "--replace", "--yes", file), plan...)
	must.Equal(t, ready(t, n, "empty"), 0) // the client had to leave, so the message that it held is purged too
	run(t, n, 0, args("ctl", "authenticate_user", "app", "p"))
}

// refuses checks that the dry run and the real run both refuse, and leave the queue "newer" its message.
func refuses(t *testing.T, n *node.Node, code int, why string, arguments ...string) {
	t.Helper()
	run(t, n, code, append(args("restore", "--replace", "--dry-run"), arguments...), why)
	run(t, n, code, append(args("restore", "--replace", "--yes"), arguments...), why)
	must.Equal(t, ready(t, n, "newer"), 1)
}

func TestReplace_ChecksBeforeItPurges(t *testing.T) {
	t.Parallel()
	n, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	permitAdmin := func(configure, read string) {
		n.Ask(http.MethodPut, "/api/permissions/%2F/admin", fmt.Sprintf(`{"configure":%q,"write":"","read":%q}`, configure, read))
	}
	n.Ask(http.MethodPut, "/api/users/admin", `{"password":"p","tags":"administrator"}`)
	fill(t, n, "newer", nil, 0, 0)
	fill(t, n, "s", streamType, 1, 1)
	fill(t, n, "q", amqp.Table{"x-prepared-messages": true}, 0, 0)
	n.Ask(http.MethodPost, "/api/exchanges/%2F/amq.default/publish",
		`{"routing_key":"q","payload":"x","payload_encoding":"string","properties":{"headers":{"x-prepare":"1"}}}`)
	run(t, n, 0, args("backup", file))
	fill(t, n, "newer", nil, 1, 1)

	asAdmin := "--url=http://admin:p@" + n.HTTP
	permitAdmin(".*", "newer")
	refuses(t, n, 65, "would lack the read permission to empty queue 'q'", file, asAdmin)
	permitAdmin("", ".*")
	refuses(t, n, 65, "would lack the configure permission to empty stream 's'", file, asAdmin)
	permitAdmin("s", ".*")

	n.Ask(http.MethodPut, "/api/vhost-limits/%2F/max-queues", `{"value":2}`)
	refuses(t, n, 65, "raise that limit to 3", file)
	n.Ask(http.MethodDelete, "/api/queues/%2F/q", "")
	refuses(t, n, 65, "the node refuses the archive's definitions", file)
	n.Ask(http.MethodDelete, "/api/vhost-limits/%2F/max-queues", "")

	owner := n.Channel()
	_, err := owner.QueueDeclare("q", false, false, true, false, nil)
	must.OK(t, err)
	refuses(t, n, 65, "queue 'q' in vhost '/' is now exclusive", file)
	_, err = owner.QueueDelete("q", false, false, false)
	must.OK(t, err)

	fill(t, n, "q", nil, 0, 0)
	refuses(t, n, 65, "the archive has undecided messages for it", file)
	n.Ask(http.MethodDelete, "/api/queues/%2F/q", "")
	run(t, n, 0, args("restore", "--replace", "--yes", file, asAdmin), "Restored 2 messages")
}

func TestReplace_PurgesNothingWhileAQueueIsDown(t *testing.T) {
	t.Parallel()
	nodes, file := amqpd.StartCluster(t, 3).Nodes, filepath.Join(t.TempDir(), "backup")
	fill(t, nodes[2], "alone", nil, 0, 0)
	fill(t, nodes[0], "newer", nil, 0, 0)
	run(t, nodes[0], 0, args("backup", file))
	fill(t, nodes[0], "newer", nil, 1, 1)
	nodes[2].Stop()
	run(t, nodes[0], 69, args("restore", "--replace", file), "queue 'alone' in vhost '/' is down", "Nothing was changed")
	must.Equal(t, ready(t, nodes[0], "newer"), 1)
}

// Names that mean something in a URL work like any other, also when the request is passed on to another node.
func TestOddNames(t *testing.T) {
	t.Parallel()
	nodes, file := amqpd.StartCluster(t, 2).Nodes, filepath.Join(t.TempDir(), "backup")
	n, names := nodes[0], []string{".", "..", "/", "//", "a/../b", "./", "%2E", "%", " ", "?#;+\\", "contents"}
	for _, name := range names {
		fill(t, nodes[1], name, nil, 2, 1)
	}
	for _, name := range names[:2] {
		run(t, n, 0, args("ctl", "add_vhost", name))
		run(t, n, 0, args("ctl", "add_user", name, "p"))
		run(t, n, 0, args("ctl", "set_permissions", "-p", name, name, "mine", "", ""))
		run(t, n, 0, args("ctl", "set_policy", "-p", name, name, "mine", `{"max-length":1}`))
		n.Ask(http.MethodPost, "/api/definitions", fmt.Sprintf(`{"queues":[{"vhost":%q,"name":%[1]q,"arguments":{"x-queue-type":"stream"}}]}`, name))
	}
	run(t, n, 0, args("backup", file))
	run(t, n, 0, args("restore", "--replace", "--yes", file))
	for _, name := range names {
		must.Equal(t, ready(t, n, name), 2)
	}
	for _, name := range names[:2] {
		run(t, n, 0, args("ctl", "list_user_permissions", name), "mine")
		run(t, n, 0, args("ctl", "list_queues", "-p", name, "name", "type"), name+"\tstream")
		run(t, n, 0, args("ctl", "purge_queue", name))
		must.Equal(t, []int{ready(t, n, name), ready(t, n, "contents")}, []int{0, 2})
		run(t, n, 0, args("ctl", "delete_queue", name))
		run(t, n, 0, args("ctl", "delete_vhost", name))
	}
}

package standby

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cli/standby"
	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/node"
)

var amqpd *node.Binary

func TestMain(m *testing.M) { os.Exit(node.Main(m, &amqpd)) }

var (
	quorum   = amqp.Table{"x-queue-type": "quorum"}
	asStream = amqp.Table{"x-queue-type": "stream"}
)

// fill declares a queue, and publishes count messages whose bodies are a label, their number, and random bytes up to a size.
func fill(t *testing.T, n *node.Node, queue string, arguments amqp.Table, label string, count, size int) {
	t.Helper()
	ch := n.Channel()
	defer ch.Close()
	_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
	must.OK(t, err)
	must.OK(t, ch.Confirm(false))
	var confirms []*amqp.DeferredConfirmation
	random, padding := rand.NewChaCha8([32]byte{byte(count), label[0]}), make([]byte, size)
	for i := range count {
		_, _ = random.Read(padding)
		c, err := ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: 2, Body: fmt.Appendf(nil, "%s/%d %s", label, i, padding)})
		must.OK(t, err)
		confirms = append(confirms, c)
	}
	for _, c := range confirms {
		must.Equal(t, c.Wait(), true)
	}
}

// run runs a command that must end with an exit code, and returns its output.
func run(t *testing.T, code int, arguments ...string) string {
	t.Helper()
	out, got := amqpd.Run(t, arguments...)
	if got != code {
		t.Fatalf("amqpd %q: exit code %d, want %d\n%s", arguments, got, code, out)
	}
	return out
}

func says(t *testing.T, out string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(out, part) {
			t.Errorf("%q is missing in:\n%s", part, out)
		}
	}
}

func purge(n *node.Node, queue string) {
	n.Ask(http.MethodDelete, "/api/queues/%2F/"+queue+"/contents", "")
}

func files(s *points.Standby, pattern string) []string {
	paths, _ := filepath.Glob(filepath.Join(s.Dir, pattern))
	return paths
}

func TestUndo_OfAPurgeAndADeletion(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "orders", nil, "o", 300, 10)
	fill(t, n, "bills", quorum, "b", 20, 10)
	fill(t, n, "cache", nil, "c", 5, 10)
	s := points.Start(t, amqpd, points.URL(n), "--exclude", "^cache$")
	at := standby.FormatTime(s.Take().Time)
	purge(n, "orders")
	n.Ask(http.MethodDelete, "/api/queues/%2F/bills", "")
	fill(t, n, "orders", nil, "later", 1, 10)
	s.Take()

	says(t, run(t, 0, "standby", "status", s.Dir, "--queue", "orders"), " 300")
	says(t, run(t, 0, "standby", "status", s.Dir, "--queue", "bills"), "deleted")
	says(t, run(t, 1, "standby", "status", s.Dir, "--queue", "order"), `did you mean "orders"?`)
	restore := []string{"restore", s.Dir, "--data-dir", n.Data()}
	says(t, run(t, 65, append(restore, "--at", "1h")...), "no complete point", "its oldest is from")
	says(t, run(t, 78, append(restore, "--at", "yesterday")...), `--at cannot be "yesterday"`)
	says(t, run(t, 65, append(restore, "--queue", "cache", "--replace")...), "--exclude")
	says(t, run(t, 0, append(restore, "--at", at, "--queue", "orders", "--queue", "bills", "--append")...), "Taking the point of", "Restored 320 messages")
	n.Shows("/api/queues/%2F/orders", `"messages":301`)
	says(t, run(t, 0, append(restore, "--replace", "--yes")...), "--exclude")
	n.Shows("/api/queues/%2F/cache", `"messages":5`) // the point has nothing that could replace them
}

func TestDirectory_IsPrivateAndHasNoPassword(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	n.Ask(http.MethodPut, "/api/users/copier", `{"password":"a,secret","tags":"administrator"}`)
	n.Ask(http.MethodPut, "/api/users/nosy", `{"password":"x","tags":"monitoring"}`)
	s := points.Start(t, amqpd, "http://copier:a,secret@127.0.0.1:1,http://"+n.HTTP)
	s.Equals(n)
	for _, path := range append(files(s, "[0-9s]*"), s.Dir) {
		info, err := os.Stat(path)
		must.OK(t, err)
		text, _ := os.ReadFile(path)
		if info.Mode().Perm()&0o077 != 0 || bytes.Contains(text, []byte("secret")) {
			t.Errorf("%s has the mode %v, or the password", path, info.Mode())
		}
	}
	says(t, run(t, 1, "standby", "run", s.Dir, "--url", points.URL(n)), "another standby is running")
	says(t, run(t, 1, "standby", "run", n.Data(), "--url", points.URL(n)), "data directory of a node")
	s.Restart("http://nosy:x@" + n.HTTP)
	must.Eventually(t, "the refusal shows", func() bool { return strings.Contains(s.Status().RoundError, "administrator") })
	if strings.Contains(s.Log(), "secret") {
		t.Error("the log has the password")
	}
}

// Folds and removals keep the directory small, and every point of the kept period stays whole.
func TestKeep_BoundsTheDirectory(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "backlog", nil, "b", 100, 1000)
	fill(t, n, "log", amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 300_000, "x-stream-max-segment-size-bytes": 100_000}, "s", 1, 10)
	s := points.Start(t, amqpd, points.URL(n), "--keep=1s")
	round := 0
	must.Eventually(t, "the first file is removed", func() bool {
		round++
		purge(n, "backlog")
		fill(t, n, "backlog", nil, fmt.Sprint(round), 300, 1000)
		fill(t, n, "log", amqp.Table{"x-queue-type": "stream", "x-max-length-bytes": 300_000, "x-stream-max-segment-size-bytes": 100_000}, fmt.Sprint(round), 50, 1000)
		s.Take()
		return len(files(s, "000000000001.*")) == 0
	})
	n.Kill()
	s.Kill()
	d, err := standby.Open(s.Dir)
	must.OK(t, err)
	defer d.Close()
	all := d.Points()
	for _, p := range all {
		s.Read(p)
	}
	if kept := all[len(all)-1].Time.Sub(all[0].Time); kept.Seconds() < 1 {
		t.Errorf("the points reach back only %v", kept)
	}
	n.Restart()
	s.Restart(points.URL(n))
	s.Equals(n)
}

// After a rollback of the disk, the same numbers and offsets belong to other messages.
func TestRollback_OfThePrimarysDisk(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	publish := func(label string, count int) {
		fill(t, n, "q", nil, label, count, 10)
		fill(t, n, "log", asStream, label, count, 10)
	}
	publish("first", 10)
	n.Stop()
	snapshot := t.TempDir()
	node.CopyData(t, n.Data(), snapshot)
	n.Restart()
	publish("lost", 10)
	s := points.Start(t, amqpd, points.URL(n))
	before := s.Equals(n)
	s.Kill()
	n.Stop()
	n = amqpd.StartAt(t, snapshot)
	publish("other", 20)
	s.Restart(points.URL(n))
	s.Equals(n)
	says(t, strings.Join(s.Read(before)["queue 'q' in vhost '/'"], " "), "lost/9")
}

// A queue that ends while it has dead letters is retired under another name, and keeps the entries that the standby holds.
func TestRetiredQueue_ContinuesItsCopy(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "pay", amqp.Table{
		"x-queue-type": "quorum", "x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "missing",
		"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
	}, "p", 3, 10)
	n.Shows("/api/queues/%2F/pay", `"messages_dlx":3`)
	s := points.Start(t, amqpd, points.URL(n))
	s.Equals(n)
	n.Ask(http.MethodPatch, "/api/queues/%2F/pay/arguments", `{"arguments":{"x-expires":100}}`)
	n.Shows("/api/queues?columns=name", `amq\.retired\.`)
	must.Equal(t, s.Equals(n).Messages, 3)
}

func TestAnotherCluster_ChangesNoFile(t *testing.T) {
	t.Parallel()
	n, other := amqpd.Start(t), amqpd.Start(t)
	fill(t, n, "q", nil, "m", 10, 10)
	s := points.Start(t, amqpd, points.URL(n), "--keep=1ms")
	point := s.Take()
	s.Restart(points.URL(other))
	must.Eventually(t, "the standby refuses", func() bool { return strings.Contains(s.Status().RoundError, "use a new directory") })
	must.Equal(t, s.Status().Point.Number, point.Number)
	must.Equal(t, len(s.Read(point)["queue 'q' in vhost '/'"]), 10)
}

// A failover and a rolling restart cost no new copy. A queue whose node is down keeps its last copy.
func TestCluster_ThroughTheLossOfNodes(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 3).Nodes
	fill(t, nodes[0], "replicated", quorum, "r", 1000, 1000)
	fill(t, nodes[0], "log", asStream, "s", 1000, 1000)
	fill(t, nodes[0], "alone", nil, "a", 10, 10)
	s := points.Start(t, amqpd, points.URL(nodes...))
	first := s.Equals(nodes[1])

	nodes[0].Kill()
	must.Eventually(t, "only the queue without replicas is stale", func() bool {
		s.Take()
		stale := s.Status().Stale
		return len(stale) == 1 && stale[0].Source.Name == "alone" && !stale[0].AsOf.IsZero()
	})
	fill(t, nodes[1], "replicated", quorum, "after", 10, 10)
	contents := s.Read(s.Take())
	must.Equal(t, len(contents["queue 'alone' in vhost '/'"]), 10)
	must.Equal(t, len(contents["queue 'replicated' in vhost '/'"]), 1010)
	says(t, run(t, 0, "standby", "status", s.Dir), "Node down", "'alone'")

	nodes[0].Restart()
	fill(t, nodes[0], "alone", nil, "after", 10, 10)
	s.Equals(nodes[1])
	for _, path := range files(s, "0*") {
		info, err := os.Stat(path)
		must.OK(t, err)
		if filepath.Base(path) > fmt.Sprintf("%012d.round", first.Number) && info.Size() > 100_000 {
			t.Errorf("%s has %d bytes, so a queue was copied again", path, info.Size())
		}
	}
}

func TestIncrement_RefusesABadRequest(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	for _, body := range []string{
		``, `{}`, `{"budget":2000000000}`, `{"budget":1,"exclude":"("}`,
		`{"budget":1,"held":{"1":{"entries":"AA=="}}}`,         // a run that is cut
		`{"budget":1,"held":{"1":{"entries":"AP////8PAA=="}}}`, // four billion words
	} {
		if status, text := n.Request(http.MethodPost, "/api/backup/increment", body); status != http.StatusBadRequest {
			t.Errorf("%s: %d %.200s", body, status, text)
		}
	}
}

// An empty cluster with the primary's definitions has the primary's name and ID, but none of its messages.
func TestIdentity_IsNotGivenByDefinitions(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "q", nil, "m", 10, 10)
	s := points.Start(t, amqpd, points.URL(n), "--keep=1ms")
	point := s.Take()
	file := filepath.Join(t.TempDir(), "definitions.json")
	must.OK(t, os.WriteFile(file, n.Ask(http.MethodGet, "/api/definitions", ""), 0o600))
	refuses := func(other *node.Node) {
		t.Helper()
		s.Restart(points.URL(other))
		must.Await(t, func() (bool, any) {
			_, err := standby.Reach(s.Dir).TakePoint(t.Context())
			return err != nil && strings.Contains(err.Error(), "but not the disks"), err
		})
		if standby.Reach(s.Dir).Closed(t.Context(), http.MethodPut, struct{}{}, nil) == nil {
			t.Error("the standby has closed a cluster that is not its primary")
		}
		must.Equal(t, s.Status().Point.Number, point.Number)
		must.Equal(t, len(s.Read(point)["queue 'q' in vhost '/'"]), 10)
	}
	wiped := amqpd.Start(t, "--definitions", file)
	wiped.Ask(http.MethodPost, "/api/definitions", `{"global_parameters":[{"name":"internal_imported_lineage","value":"`+point.Lineage+`"}]}`)
	s.Kill()
	must.OK(t, os.Remove(filepath.Join(s.Dir, "status.json"))) // the points alone say which cluster they are from
	refuses(wiped)

	for _, command := range []string{"stop_app", "reset", "start_app"} {
		run(t, 0, "ctl", "--data-dir", n.Data(), command)
	}
	run(t, 0, "ctl", "--data-dir", n.Data(), "import_definitions", file)
	n.Stop()
	n.Restart()
	refuses(n)
}

func TestIdentity_SurvivesForeignDefinitionsAndGrowth(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "q", nil, "m", 10, 10)
	s := points.Start(t, amqpd, points.URL(n))
	first := s.Take()
	file := filepath.Join(t.TempDir(), "definitions.json")
	must.OK(t, os.WriteFile(file, []byte(`{"global_parameters":[{"name":"internal_cluster_id","value":"staging"}]}`), 0o600))
	n.Stop()
	grown := amqpd.NewCluster(t, node.Loopback(1)).Add(n.Data(), "--definitions", file)
	grown.Restart()
	s.Restart(points.URL(grown))
	must.Equal(t, s.Equals(grown).ClusterID, first.ClusterID)
	grown.Ask(http.MethodPut, "/api/global-parameters/internal_cluster_id", `{"value":"renamed"}`)
	must.Equal(t, s.Equals(grown).Lineage, first.Lineage)
}

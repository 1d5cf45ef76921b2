package standby

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/node"
)

// With one of two nodes down, a stream confirms nothing. Its messages are copied as they are, and so are all other queues.
func TestWaitingStream_StopsNeitherStandbyNorBackup(t *testing.T) {
	t.Parallel()
	cluster := amqpd.NewCluster(t, node.Loopback(3), "--cluster-expect", "3")
	for _, flags := range [][]string{nil, nil, {"--cluster-witness"}} {
		cluster.Add(t.TempDir(), flags...).Launch()
	}
	for _, n := range cluster.Nodes {
		n.AwaitReady()
	}
	leader, replica := cluster.Nodes[0], cluster.Nodes[1]
	fill(t, leader, "log", amqp.Table{"x-queue-type": "stream", "x-queue-leader-locator": "client-local"}, "confirmed", 10, 10)
	leader.Shows("/api/queues/%2F/log", `"online":\["amqpd@n[12]","amqpd@n[12]"\]`)
	s := points.Start(t, amqpd, points.URL(leader))
	s.Take()
	replica.Kill()
	leader.Shows("/api/queues/%2F/log", `"state":"minority"`)

	ch := leader.Channel()
	for count := 11; count <= 12; count++ { // the second round continues a copy that ends with an unconfirmed message
		must.OK(t, ch.Publish("", "log", false, false, amqp.Publishing{DeliveryMode: 2, Body: []byte("waiting")}))
		fill(t, leader, "orders", nil, "o", 5, 10)
		must.Await(t, func() (bool, any) {
			contents := s.Read(s.Take())
			inStream := strings.Count(strings.Join(contents["stream 'log' in vhost '/'"], "\n"), "offset ")
			return inStream == count && len(contents["queue 'orders' in vhost '/'"]) == 5*(count-10), contents
		})
	}
	says(t, run(t, 0, "backup", filepath.Join(t.TempDir(), "b.tar.zst"), "--data-dir", leader.Data()), "22 messages")
	replica.Restart()
	fill(t, leader, "log", amqp.Table{"x-queue-type": "stream", "x-queue-leader-locator": "client-local"}, "later", 1, 10)
	s.Equals(leader)
}

// Rounds that change nothing write no file, but the points must age all the same, or a full volume would stay full.
func TestKeep_RemovesABacklogThatHasLeftAnIdlePrimary(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "q", nil, "backlog", 3, 1_000_000)
	s := points.Start(t, amqpd, points.URL(n), "--keep=1s")
	s.Take()
	purge(n, "q")
	must.Eventually(t, "the backlog's file is removed", func() bool { return len(files(s, "000000000001.*")) == 0 })
	s.Equals(n)
}

func TestRun_ExitsWithoutAFirstPoint(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	out := run(t, 1, "standby", "run", t.TempDir(), "--interval=100ms", "--url", "http://guest:wrong@"+n.HTTP)
	says(t, out, "cannot make its first point", "refused the login")
}

func TestStatus_NamesEveryVirtualHostWithTheQueue(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	n.Ask(http.MethodPost, "/api/definitions", `{"vhosts":[{"name":"shop"},{"name":"stage"}],
		"queues":[{"vhost":"shop","name":"q","durable":true},{"vhost":"stage","name":"q","durable":true}]}`)
	s := points.Start(t, amqpd, points.URL(n))
	s.Take()
	says(t, run(t, 1, "standby", "status", s.Dir, "--queue", "q"), "--vhost shop or --vhost stage?")
}

func TestMetrics_OfTheStandby(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	fill(t, n, "q", nil, "m", 3, 10)
	s := points.Start(t, amqpd, points.URL(n), "--metrics-listen=127.0.0.1:0")
	s.Take()
	var found []string
	must.Eventually(t, "the log names the address", func() bool {
		found = regexp.MustCompile(`serves its metrics" address=(\S+)`).FindStringSubmatch(s.Log())
		return found != nil
	})
	labels := `\{id="` + s.Status().ID + `",standby="[^"]+"\} `
	page := node.Ask(t, found[1], http.MethodGet, "/metrics", "")
	for _, line := range []string{"point_messages" + labels + "3", "failing" + labels + "0", "interval_seconds" + labels + `0\.1`} {
		if !regexp.MustCompile("(?m)^amqpd_standby_" + line + "$").Match(page) {
			t.Errorf("%s is missing in:\n%s", line, page)
		}
	}
}

// nginx limits the size of a request, and stalls an answer that it may buffer.
func TestIncrement_SuitsNginx(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	var body bytes.Buffer
	w := gzip.NewWriter(&body)
	_, _ = io.WriteString(w, `{"budget":1,`+strings.Repeat(" ", 2<<20)+`"table":true}`)
	must.OK(t, w.Close())
	for sent, want := range map[string]int{body.String(): http.StatusOK, body.String()[:100]: http.StatusBadRequest, "{}": http.StatusBadRequest} {
		request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, points.URL(n)+"/api/backup/increment", strings.NewReader(sent))
		must.OK(t, err)
		request.Header.Set("Content-Encoding", "gzip")
		answer, err := http.DefaultClient.Do(request)
		must.OK(t, err)
		must.OK(t, answer.Body.Close())
		must.Equal(t, answer.StatusCode, want)
		must.Equal(t, answer.Header.Get("X-Accel-Buffering") == "no", want == http.StatusOK)
	}
}

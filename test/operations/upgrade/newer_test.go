package upgrade

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// fillNewer adds the kinds of state that raise a directory to the format in UPGRADE_FORMAT.
func fillNewer(t *testing.T, n *node.Node) {
	format := node.Setting(t, "UPGRADE_FORMAT", 2)
	if format >= 3 {
		n.DeclareQueuesOfType("stream", []string{"history"})
		publishToStream(t, n, 0, others)
	}
	if format >= 4 {
		n.Ask("PUT", "/api/queues/%2F/keyed", `{"durable":true,"arguments":
{"x-queue-type":"quorum","x-delayed-delivery":true,"x-message-deduplication":true,"x-cache-size":100}}`)
		publishKeyed(t, n, 0, 0)
		expectMessages(t, n, "keyed", []int{0})
		publishKeyed(t, n, 1, 3600*24*3600_000)
		n.Retain("/", map[string]string{"kept": "body"})
	}
	if format >= 6 {
		fillAMQP10(t, n)
		fillLayouts(t, n)
	}
}

// publishKeyed publishes message i with its number as the key. delay is in milliseconds.
func publishKeyed(t *testing.T, n *node.Node, i int, delay int64) {
	t.Helper()
	ch, m := n.Channel(), message(i)
	must.OK(t, ch.Confirm(false))
	m.Headers = amqp.Table{"number": m.Headers["number"], "x-deduplication-header": m.MessageId, "x-delay": delay}
	c, err := ch.PublishWithDeferredConfirm("", "keyed", false, false, m)
	if err != nil || !c.Wait() {
		t.Fatalf("publish: %v", err)
	}
}

// sameNewer checks what fillNewer has added to the data of a release.
func sameNewer(t *testing.T, n *node.Node, release string) {
	t.Helper()
	var format int
	_, err := fmt.Sscanf(release, "testdata/format-%d", &format)
	must.OK(t, err)
	if format >= 3 {
		expectStream(t, n, amqp.Table{"x-stream-offset": "first"}, 0, others, 1)
	}
	if format >= 6 {
		sameAMQP10(t, n)
		sameLayouts(t, n, strings.HasSuffix(release, ".tar.zst"))
	}
	if format < 4 {
		return
	}
	for i := range 3 {
		publishKeyed(t, n, i, 0)
	}
	expectMessages(t, n, "keyed", []int{2})
	for path, want := range map[string]string{"/api/queues/%2F/keyed": `"messages_delayed":1`, "/api/mqtt/retained/%2F": `"kept"`} {
		must.Eventually(t, path+" shows "+want, func() bool { return bytes.Contains(n.Ask("GET", path, ""), []byte(want)) })
	}
}

// TestMakeBackup records the archive of a single node.
func TestMakeBackup(t *testing.T) {
	old := released(t)
	n := old.Start(t, smallSegments...)
	define(t, n)
	fillNewer(t, n)
	fill(t, n)
	if out, code := old.Run(t, "backup", releaseOf(t, n.Data())+"-backup.tar.zst", "--data-dir", n.Data()); code != 0 {
		t.Fatal(out)
	}
}

func TestReleasedBackupRestores(t *testing.T) {
	for _, release := range recordings(t, "-backup.tar.zst") {
		t.Run(release, func(t *testing.T) {
			t.Parallel()
			backupRestores(t, "testdata/"+release+"-backup.tar.zst")
		})
	}
}

// backupRestores restores an archive into a cluster, and that cluster's own backup into a single node.
func backupRestores(t *testing.T, archive string) {
	member, single, file := amqpd.StartCluster(t, members).Nodes[2], amqpd.Start(t), t.TempDir()+"/backup"
	run := func(n *node.Node, command, file string) {
		t.Helper()
		if out, code := amqpd.Run(t, command, file, "--data-dir", n.Data()); code != 0 {
			t.Fatalf("%s: %s", command, out)
		}
	}
	run(member, "restore", archive)
	stillDelayed(t, member)
	run(member, "backup", file)
	run(single, "restore", file)
	for _, n := range []*node.Node{member, single} {
		sameMessages(t, n)
		stillDelayed(t, n)
		sameNewer(t, n, archive)
	}
}

package upgrade

import (
	"bytes"
	"fmt"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// lettersData is the file name prefix of a cluster and an archive of 0.6.0 whose dead letters have not arrived yet.
const lettersData = "testdata/format-6-0.6.0-letters"

// letterSource is a queue of that data. Its messages have expired, and are on their way to the queue NAME.dead.
type letterSource struct {
	name, queueType string
	atLeastOnce     bool // its target does not exist; the other targets are on a stopped node
	retired         bool // the queue has expired since
	lostExchange    bool // its policy is removed, so only the queue's mark names the exchange
}

var letterSources = []letterSource{
	{name: "waiting", queueType: "classic"},
	{name: "waiting-safely", queueType: "quorum", atLeastOnce: true},
	{name: "marked", queueType: "classic", lostExchange: true},
	{name: "marked-quorum", queueType: "quorum", lostExchange: true},
	{name: "retired", queueType: "classic", retired: true},
	{name: "retired-safely", queueType: "quorum", atLeastOnce: true, retired: true},
}

func (s letterSource) declareTarget(n *node.Node) {
	n.Ask("PUT", "/api/queues/%2F/"+s.name+".dead", `{"durable":true}`)
}

// fill declares the queue, and brings it into its state.
func (s letterSource) fill(t *testing.T, n *node.Node) {
	queue, policy := "/api/queues/%2F/"+s.name, "/api/policies/%2F/"+s.name
	setPolicy := func(definition string) {
		n.Ask("PUT", policy, fmt.Sprintf(`{"pattern":"^%s$","apply-to":"queues","definition":{%s}}`, s.name, definition))
	}
	definition := `"dead-letter-exchange":"","dead-letter-routing-key":"` + s.name + `.dead"`
	if s.atLeastOnce {
		definition += `,"dead-letter-strategy":"at-least-once","overflow":"reject-publish"`
	}
	setPolicy(definition)
	n.Ask("PUT", queue, `{"durable":true,"arguments":{"x-message-ttl":100,"x-queue-type":"`+s.queueType+`"}}`)
	ch := n.Channel()
	must.OK(t, ch.Confirm(false))
	for i := range others {
		c, err := ch.PublishWithDeferredConfirm("", s.name, false, false, message(i))
		if err != nil || !c.Wait() {
			t.Fatalf("publish: %v", err)
		}
	}
	n.Shows(queue, fmt.Sprint(`"messages_dlx":`, others))
	switch {
	case s.lostExchange:
		n.Shows("/api/definitions", `"x-amqpd-owed-routing-key":"`+s.name+`.dead"`)
		n.Ask("DELETE", policy, "")
	case s.retired:
		setPolicy(definition + `,"expires":50`)
		n.Shows("/api/queues", `"x-amqpd-retired-from":"`+s.name+`"`)
	}
}

// TestMakeDeadLetters records lettersData.
func TestMakeDeadLetters(t *testing.T) {
	old := released(t)
	nodes := old.StartCluster(t, members, "--segment-size", "1MiB").Nodes
	for _, s := range letterSources {
		if !s.atLeastOnce {
			s.declareTarget(nodes[2])
		}
	}
	nodes[2].Stop()
	for _, s := range letterSources {
		s.fill(t, nodes[0])
	}
	out, code := old.Run(t, "backup", lettersData+"-backup.tar.zst", "--partial", "--data-dir", nodes[0].Data())
	if code != 0 {
		t.Fatal(out)
	}
	nodes[0].Kill()
	nodes[1].Kill()
	for i, n := range nodes {
		pack(t, n.Data(), fmt.Sprint(lettersData, "-", i+1, ".tar.gz"))
	}
}

func TestReleasedDeadLettersArrive(t *testing.T) {
	t.Parallel()
	t.Run("cluster", func(t *testing.T) { lettersArrive(t, openCluster(t, lettersData).Nodes[1]) })
	t.Run("backup", func(t *testing.T) {
		n := amqpd.Start(t)
		out, code := amqpd.Run(t, "restore", lettersData+"-backup.tar.zst", "--data-dir", n.Data())
		if code != 0 {
			t.Fatal(out)
		}
		lettersArrive(t, n)
	})
}

// lettersArrive checks that each message reaches its dead-letter queue, at least once.
func lettersArrive(t *testing.T, n *node.Node) {
	for _, s := range letterSources {
		if s.atLeastOnce {
			s.declareTarget(n)
		}
	}
	for _, s := range letterSources {
		n.Shows("/api/queues/%2F/"+s.name+".dead", `"state":"(running|idle)"`)
		ch := n.Channel()
		absent := map[string]amqp.Publishing{}
		for i := range others {
			absent[message(i).MessageId] = message(i)
		}
		must.Await(t, func() (bool, any) {
			d, ok, err := ch.Get(s.name+".dead", true)
			must.OK(t, err)
			if ok && bytes.Equal(d.Body, absent[d.MessageId].Body) {
				delete(absent, d.MessageId)
			}
			return len(absent) == 0, fmt.Sprintf("%s.dead lacks %d messages", s.name, len(absent))
		})
	}
}

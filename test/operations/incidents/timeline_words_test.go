package incidents

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// Each command makes many changes, and leaves one line.
func TestTimeline_OfAnApplyAndARestore(t *testing.T) {
	n := amqpd.Start(t)
	file, archive := filepath.Join(t.TempDir(), "shop.yaml"), filepath.Join(t.TempDir(), "night.zst")
	const topology = "queues: [{name: orders}]\npolicies: [{name: cap, pattern: ^o, definition: {max-length: 5}}]\n"
	if err := os.WriteFile(file, []byte(topology), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"apply", file, "--name", "shop"}, {"backup", archive}, {"restore", archive, "--append"}} {
		if out, code := amqpd.Run(t, append(args, "--url", "http://guest:guest@"+n.HTTP)...); code != 0 {
			t.Fatalf("%v ends with %d: %s", args, code, out)
		}
	}
	var page timeline
	if err := json.Unmarshal(n.Ask(http.MethodGet, "/api/timeline?routine=false&kind=-finding,-node", ""), &page); err != nil {
		t.Fatal(err)
	}
	var kinds []string
	for _, e := range page.Events {
		kinds = append(kinds, e.Kind)
	}
	if !slices.Equal(kinds, []string{"operation.restore", "operation.apply"}) {
		t.Errorf("the timeline has %+v", page.Events)
	}
	n.Shows("/api/timeline", "restore from “night.zst”.*applied “shop”")
}

func TestTimeline_CountsWhatADeletionTookOnAllNodes(t *testing.T) {
	nodes := amqpd.StartCluster(t, 3).Nodes
	nodes[0].Ask(http.MethodPut, "/api/vhosts/shop", `{}`)
	for i, queue := range []string{"a", "b", "c"} {
		nodes[i].Ask(http.MethodPut, "/api/queues/shop/"+queue, `{"durable":true}`)
		for range i + 1 {
			nodes[i].Ask(http.MethodPost, "/api/exchanges/shop/amq.default/publish", `{"properties":{},"routing_key":"`+queue+`","payload":"","payload_encoding":"string"}`)
		}
	}
	nodes[0].Ask(http.MethodDelete, "/api/queues/shop/b", "")
	nodes[0].Shows("/api/vhosts/shop", `"messages":4\b`)
	nodes[0].Ask(http.MethodDelete, "/api/vhosts/shop", "")
	nodes[2].Shows("/api/timeline?routine=false", "deleted virtual host “shop” with 4 messages.*deleted queue “b” with 2 messages")
}

func TestTimeline_OfAQueueHasItsFailover(t *testing.T) {
	nodes := amqpd.StartCluster(t, 3).Nodes
	nodes[0].Ask(http.MethodPut, "/api/queues/%2F/orders", `{"durable":true,"arguments":{"x-queue-type":"quorum"}}`)
	nodes[1].Shows("/api/queues/%2F/orders", `"online":\["[^"]+","[^"]+","[^"]+"\]`)
	nodes[0].Kill()
	nodes[1].Shows("/api/timeline?routine=false", `1 queue failed over to \S+ \(“orders”\)`)
	nodes[1].Shows("/api/timeline?routine=false&vhost=%2F&queue=orders", "down: queue “orders” failed over to")
}

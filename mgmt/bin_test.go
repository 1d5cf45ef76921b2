package mgmt

import (
	"encoding/json"
	"testing"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
)

func withBin(o *broker.Options) { o.BinTime = time.Hour }

// purged declares a queue, purges one message from it, and returns the path of the removal.
func (n *fixture) purged(queue string) string {
	n.t.Helper()
	n.want(201, "", "PUT", "/api/queues/%2F/"+queue, `{"durable":true}`)
	n.wantPart(200, `"routed":true`, "POST", "/api/exchanges/%2F/amq.default/publish",
		`{"routing_key":"`+queue+`","payload":"m","payload_encoding":"string","properties":{}}`)
	n.want(204, "", "DELETE", "/api/queues/%2F/"+queue+"/contents", "")
	var list []api.Removal
	err := json.Unmarshal(n.ask("GET", "/api/bin?vhost=%2F&queue="+queue, "").Body.Bytes(), &list)
	if err != nil || len(list) != 1 || list[0].Queue != queue || list[0].Messages != 1 {
		n.t.Fatalf("the bin has %+v: %v", list, err)
	}
	return "/api/bin/" + list[0].ID
}

func TestBin_ListsUndoesAndForgets(t *testing.T) {
	n := newNodeWith(t, withBin)
	if got := n.want(200, "[]", "GET", "/api/bin", "").Header().Get(api.BinTimeHeader); got != "3600" {
		t.Errorf("the bin's time is %q", got)
	}
	first, second := n.purged("a"), n.purged("b")
	n.want(200, "[]", "GET", "/api/bin?vhost=other", "")
	n.wantPart(200, `"removal":"`+first[len("/api/bin/"):]+`"`, "GET", "/api/timeline?queue=a", "")
	for _, body := range []string{`{"to":""}`, `{"to":null}`, `{"queue":"c"}`, `[1]`} {
		n.wantPart(400, "bad_request", "POST", first+"/undo", body)
	}
	n.want(200, `{"returned":1,"expired":0,"damaged":0,"declared":0,"left":0,"problems":[],"skipped":[],"permissions":[]}`,
		"POST", first+"/undo", "", header("Content-Type", ""))
	n.wantPart(404, "no removal", "POST", first+"/undo", "")

	n.want(201, "", "PUT", "/api/queues/%2F/full", `{"durable":true,"arguments":{"x-max-length":0}}`)
	n.wantPart(409, `"left":1,"problems":["`, "POST", second+"/undo", `{"to":"full"}`)
	n.want(204, "", "DELETE", second, "")
	n.wantPart(404, "no removal", "DELETE", second, "")
	n.want(200, "[]", "GET", "/api/bin", "")
	n.wantPart(200, "erased 1 message of queue “b” from the bin", "GET", "/api/timeline?queue=b", "")
}

func TestBin_Rights(t *testing.T) {
	n := newNodeWith(t, withBin)
	n.addUsersOfEachKind()
	removal := n.purged("q")
	for _, user := range []string{"writer", "configurer", "outsider"} {
		n.want(200, "[]", "GET", "/api/bin", "", as(user))
		n.wantPart(404, "no removal", "POST", removal+"/undo", "", as(user))
		n.wantPart(404, "no removal", "DELETE", removal, "", as(user))
	}
	n.wantPart(200, `"queue":"q"`, "GET", "/api/bin", "", as("reader"))
	n.wantPart(401, "refused for user 'reader'", "POST", removal+"/undo", "", as("reader"))
	n.wantPart(401, "refused for user 'reader'", "DELETE", removal, "", as("reader"))
	n.apply(meta.PutVhost{Vhost: meta.Vhost{Name: "other"}})
	n.wantPart(401, "vhost 'other'", "POST", removal+"/undo", `{"to":"q","vhost":"other"}`, as("management"))
	n.wantPart(200, `"returned":1`, "POST", removal+"/undo", "", as("management"))
	n.wantPart(200, "brought back 1 message", "GET", "/api/timeline", "", as("management"))
}

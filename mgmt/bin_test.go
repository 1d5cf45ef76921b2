package mgmt

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	wire "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api"
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/test/node/memcluster"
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
	t.Parallel()
	n := newNodeWith(t, withBin)
	if got := n.want(200, "[]", "GET", "/api/bin", "").Header().Get(api.BinTimeHeader); got != "3600" {
		t.Errorf("the bin's time is %q", got)
	}
	first, second := n.purged("a"), n.purged("b")
	n.want(200, "[]", "GET", "/api/bin?vhost=other", "")
	n.want(200, "[]", "GET", "/api/bin?vhost=other&queue=a", "")
	n.want(200, "[]", "GET", "/api/bin?queue=other", "")
	n.want(200, "[]", "GET", "/api/bin?id=other", "")
	n.wantPart(200, `"queue":"b"`, "GET", "/api/bin?within=600&id="+strings.TrimPrefix(second, "/api/bin/"), "")
	n.wantPart(400, "within must be", "GET", "/api/bin?within=-1", "")
	if got := n.want(200, "[]", "GET", "/api/bin?vhost=%2F&queue=a&outlook=true", "").Header().Get(api.BinOutlookHeader); got != "room" {
		t.Errorf("the outlook is %q", got)
	}
	for _, body := range []string{`{"to":""}`, `{"to":null}`, `{"queue":"c"}`, `[1]`} {
		n.wantPart(400, "bad_request", "POST", first+"/undo", body)
	}
	n.want(200, `{"returned":1,"expired":0,"damaged":0,"declared":0,"retained":0,"rolled_back":0,"duplicates":0,"duplicate_keys":[],"left":0,"problems":[],"skipped":[],"needs_access":0,"continued":false,"paused":[],"added":[],"permissions":[]}`,
		"POST", first+"/undo", "", header("Content-Type", ""))
	n.wantPart(404, "no removal", "POST", first+"/undo", "")
	n.want(200, "[]", "GET", "/api/bin?queue=a", "")

	n.want(201, "", "PUT", "/api/queues/%2F/full", `{"durable":true,"arguments":{"x-max-length":0}}`)
	n.wantPart(409, `"left":1,"problems":["`, "POST", second+"/undo", `{"to":"full"}`)
	n.want(204, "", "DELETE", second, "")
	n.wantPart(404, "no removal", "DELETE", second, "")
	n.want(200, "[]", "GET", "/api/bin", "")
}

func TestBin_Rights(t *testing.T) {
	t.Parallel()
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
}

func TestBin_IsInTheDiskUse(t *testing.T) {
	t.Parallel()
	n := newNodeWith(t, withBin)
	n.wantPart(200, `"bin_bytes":0,`, "GET", "/api/disk-use", "")
	n.purged("q")
	if text := n.wantPart(200, `"bin_bytes":`, "GET", "/api/disk-use", ""); strings.Contains(text, `"bin_bytes":0,`) {
		t.Errorf("the bin takes no space: %s", text)
	}
}

func TestBin_HealthSaysThatDeadLettersGoThere(t *testing.T) {
	t.Parallel()
	memcluster.RunWith(t, 2, func(_ int, o *broker.Options) { withBin(o) }, func(w *memcluster.Cluster) {
		s := &scene{Cluster: w, api: apiOf(w, 1), declarer: w.Dial(0)}
		s.api.startSampling()
		apiOf(w, 0).startSampling()
		s.queue("q", wire.Table{"x-dead-letter-exchange": "amq.direct"})
		s.api.wantPart(200, `"routed":true`, "POST", "/api/exchanges/%2F/amq.default/publish",
			`{"routing_key":"q","payload":"m","payload_encoding":"string","properties":{"delivery_mode":2}}`)
		s.api.wantPart(200, "payload", "POST", "/api/queues/%2F/q/get", `{"count":1,"ackmode":"reject_requeue_false","encoding":"auto"}`)
		s.Pass(30 * time.Second)
		s.finds("warning letters_in_bin q: Dead letters go to the bin.*“amq.direct”.*amqpd undo")
		s.api.wantPart(200, `"not_kept":0,"fates":{"unroutable":1},"complete_since":"`, "GET", "/api/bin", "")
		s.Pass(10 * time.Minute)
		s.isHealthy()

		w.Stop(0)
		s.Pass(time.Minute)
		if got := s.api.want(200, "[]", "GET", "/api/bin", "").Header().Get(api.MissingNodesHeader); got != "amqpd@1" {
			t.Errorf("the missing nodes are %q", got)
		}
	})
}

// A condition that was ignored would undo or erase more than was meant.
func TestBin_ObeysOrRefusesEveryCondition(t *testing.T) {
	t.Parallel()
	n := newNodeWith(t, withBin)
	path := n.purged("q")
	for query, body := range map[string]string{"?body=other": "", "": `{"filter":{"body":"other"}}`, "?fate=purged": `{"message_id":"other"}`} {
		n.wantPart(200, `"returned":0`, "POST", path+"/undo"+query, body, header("Content-Type", "application/json"))
		n.wantPart(200, `"erased":0`, "DELETE", path+query, body)
		n.wantPart(200, `"erased":0`, "POST", "/api/bin/forget/%2F"+query, body, header("Content-Type", "application/json"))
	}
	for _, bad := range [][2]string{{"?bdy=x", "{}"}, {"?body=", "{}"}, {"", `{"filter":{}}`}, {"", `{"filter":null}`}, {"", `{"filter":{"fate":null}}`}, {"", `{"since":"never"}`}} {
		n.wantPart(400, "bad_request", "POST", path+"/undo"+bad[0], bad[1])
		n.wantPart(400, "bad_request", "DELETE", path+bad[0], bad[1])
	}
	n.wantPart(400, "at least one condition", "POST", "/api/bin/forget/%2F", "{}")
	n.wantPart(400, "cursor", "GET", "/api/find/%2F?cursor=x", "")
	n.wantPart(404, "does not exist", "GET", "/api/find/other", "")
	n.wantPart(200, `"place":"bin","queue":"q","removal":"`+strings.TrimPrefix(path, "/api/bin/")+`","fate":"purged","left_at":`, "GET", "/api/find/%2F?body=m&queue=", "")
	n.wantPart(200, `"erased":1`, "DELETE", path+"?body=m", "")
	n.wantPart(200, `"messages":[]`, "GET", "/api/find/%2F", "")
}

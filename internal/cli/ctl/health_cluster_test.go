package ctl

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// Only the quorum queues whose replica on the target node is behind fail the check.
func TestCheckReplicasSynced(t *testing.T) {
	answers := map[string]string{
		"/api/overview": `{"node":"a@h"}`,
		"/api/queues": `[
			{"vhost":"/","name":"behind","type":"quorum","copies":[{"node":"a@h","in_sync":false},{"node":"b@h","in_sync":true}]},
			{"vhost":"/","name":"elsewhere","type":"quorum","copies":[{"node":"a@h","in_sync":true},{"node":"b@h","in_sync":false}]},
			{"vhost":"/","name":"mirrored","type":"classic","copies":[{"node":"a@h","in_sync":false},{"node":"b@h","in_sync":true}]},
			{"vhost":"/","name":"alone","type":"quorum"}]`,
	}
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, answers[r.URL.Path]) }))
	defer api.Close()
	var out strings.Builder
	code := Run("rabbitmq-queues", []string{"--url", api.URL, "check_if_new_quorum_queue_replicas_have_finished_initial_sync"}, IO{Out: &out, Err: &out})
	if code != exitUnavailable || !strings.HasSuffix(out.String(), "not in sync:\nqueue 'behind' in vhost '/'\n") {
		t.Errorf("exit code %d:\n%s", code, &out)
	}
}

// Scripts parse the standard error of a failed check, so it must be one object with RabbitMQ's fields.
func TestFailedChecks_AsJSON(t *testing.T) {
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/api/overview":
			_, _ = io.WriteString(w, `{"node":"a@h","listeners":[{"node":"a@h","protocol":"amqp","port":5672}]}`)
		case "/api/nodes":
			_, _ = io.WriteString(w, `[{"name":"a@h","mem_alarm":true},{"name":"b@h","disk_free_alarm":true}]`)
		default:
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, `{"status":"failed","reason":"no","missing":["amqp/ssl"],"protocols":["amqp"],"expired":[{"port":1}],
				"queues":[{"name":"q","readable_name":"queue 'q' in vhost 'v'","type":"quorum","virtual_host":"v"}]}`)
		}
	}))
	defer api.Close()
	for command, want := range map[string]string{
		"check_if_node_is_quorum_critical":                    `"type":"rabbit_quorum_queue","virtual_host":"v"`,
		"check_for_quorum_queues_without_an_elected_leader q": `"queues":[{"name":"q"`,
		"check_alarms":                           `"global":["Free disk space alarm on node b@h"],"local":["Memory alarm on node a@h"]`,
		"check_local_alarms":                     `{"local":["Memory alarm on node a@h"],"message":"Node a@h reported local alarms"`,
		"check_port_listener 1":                  `"missing":"1","ports":[5672]`,
		"check_protocol_listener amqps":          `"missing":"amqp/ssl","protocols":["amqp"]`,
		"check_certificate_expiration":           `"expired":[{"port":1}]`,
		"check_virtual_hosts":                    `"down_vhosts":[]`,
		"check_if_metadata_store_is_initialized": `"message":"Metadata store`,
	} {
		var out, errOut strings.Builder
		code := Run("rabbitmq-diagnostics", append([]string{"--url", api.URL, "--formatter", "json"}, strings.Fields(command)...), IO{Out: &out, Err: &errOut})
		var said struct{ Result string }
		err := json.Unmarshal([]byte(errOut.String()), &said)
		if code != exitUnavailable || err != nil || said.Result != "error" || out.Len() > 0 || !strings.Contains(errOut.String(), want) {
			t.Errorf("%s: exit code %d, %v:\n%s%s", command, code, err, &out, &errOut)
		}
	}
}

func TestRebalance_PrintsTheLeadersAfterTheyHaveMoved(t *testing.T) {
	var previews atomic.Int32
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/rebalance/queues/preview" {
			previews.Add(1)
		}
		leader, leaders := "a@h", 2
		if previews.Load() >= 3 {
			leader, leaders = "b@h", 1
		}
		_, _ = io.WriteString(w, map[string]string{
			"/api/overview":                 `{"node":"a@h"}`,
			"/api/nodes":                    `[{"name":"a@h","running":true},{"name":"b@h","running":true}]`,
			"/api/queues":                   `[{"type":"quorum","node":"a@h"},{"type":"quorum","node":"` + leader + `"}]`,
			"/api/rebalance/queues/preview": fmt.Sprintf(`{"nodes":[{"leaders":%d,"leaders_after":1}]}`, leaders),
		}[r.URL.Path])
	}))
	defer api.Close()
	var out strings.Builder
	code := Run("rabbitmq-queues", []string{"--url", api.URL, "rebalance", "all", "--formatter", "json"}, IO{Out: &out, Err: &out})
	if code != 0 || strings.Count(out.String(), `"Number of quorum queues":1`) != 2 {
		t.Errorf("exit code %d:\n%s", code, &out)
	}
}

package membership

import (
	"net/http"
	"strings"
	"testing"

	"amqpd/test/internal/must"
)

// The commands work through a node that does not lead the queue, and each leaves a record.
func TestOperator_CommandsAreAudited(t *testing.T) {
	t.Parallel()
	nodes := amqpd.StartCluster(t, 2).Nodes
	ctl := func(args ...string) string {
		t.Helper()
		out, err := amqpd.Command(append([]string{"ctl", "--data-dir", nodes[1].Data(), "--silent"}, args...)...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %s, %v", args, out, err)
		}
		return string(out)
	}
	nodes[0].Ask(http.MethodPut, "/api/queues/%2F/q", `{"durable":true,"arguments":{"x-prepared-messages":true,"x-delayed-delivery":true}}`)
	for _, header := range []string{``, `"x-prepare":"a"`, `"x-prepare":"b"`, `"x-delay":3600000`} {
		nodes[0].Ask(http.MethodPost, "/api/exchanges/%2F/amq.default/publish",
			`{"properties":{"headers":{`+header+`}},"routing_key":"q","payload":"m","payload_encoding":"string"}`)
	}
	ctl("pause_queue", "q")
	for _, step := range [][2]string{{"delete", "ready"}, {"commit", "prepared"}, {"rollback", "prepared"}, {"deliver", "delayed"}} {
		position, _, _ := strings.Cut(ctl("list_messages", "q", "--state", step[1]), "\t")
		ctl(step[0]+"_messages", "q", position)
	}
	ctl("resume_queue", "q")
	if left := ctl("list_messages", "q"); strings.Count(left, "\n") != 2 || strings.Count(left, "ready") != 2 {
		t.Errorf("left are:\n%s", left)
	}
	nodes[1].Ask(http.MethodPost, "/api/rebalance/queues", "")
	for action := range strings.FieldsSeq("queue.pause queue.resume message.delete message.commit message.rollback message.deliver queue.rebalance") {
		must.Eventually(t, "a record of "+action, func() bool {
			return strings.Contains(string(nodes[0].Ask(http.MethodGet, "/api/audit", ""))+string(nodes[1].Ask(http.MethodGet, "/api/audit", "")), action)
		})
	}
}

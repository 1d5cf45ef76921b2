package findings

import (
	"strings"
	"testing"

	"amqpd/internal/broker"
)

func TestLinks_HTTPShovels(t *testing.T) {
	for _, c := range []struct {
		answer, blocked string
		attempts        int64
		kind            *Kind
		says            string
	}{
		{answer: "500 Internal Server Error", attempts: failingAttempts - 1},
		{answer: "500 Internal Server Error", attempts: failingAttempts, kind: kindFailingMessage, says: "“m-1” has failed 5 times, last with 500"},
		{answer: "401 Unauthorized", attempts: failingAttempts, kind: kindEndpoint, says: "dest-headers"},
		{answer: "404 Not Found", attempts: failingAttempts, kind: kindEndpoint, says: "Check the URL"},
		{answer: "308 Permanent Redirect", attempts: failingAttempts, kind: kindEndpoint, says: "no redirect"},
		{answer: "503 Service Unavailable", attempts: 1, blocked: "the endpoint is unavailable", kind: kindEndpoint, says: "that the endpoint runs"},
		{answer: "502 Bad Gateway", attempts: failingAttempts, blocked: "the endpoint is unavailable", kind: kindEndpoint, says: "“m-1” may crash it"},
		{attempts: failingAttempts, blocked: "cannot connect: x509: certificate signed by unknown authority", kind: kindEndpoint, says: "link-tls"},
	} {
		list := ofLinks([]Link{{Blocked: c.blocked, LinkStatus: broker.LinkStatus{
			Kind: "shovel", Vhost: "/", Name: "hook", State: "running", Counters: map[string]int64{"failing_attempts": c.attempts},
			Details: map[string]string{"dest_protocol": "http", "failing_answer": c.answer, "failing_message_id": "m-1"},
		}}})
		if c.kind == nil && len(list) == 0 {
			continue
		}
		if len(list) != 1 || list[0].Kind != c.kind || list[0].Name != "hook" || !strings.Contains(list[0].Summary+list[0].Advice, c.says) {
			t.Errorf("%+v: got %+v", c, list)
		}
	}
}

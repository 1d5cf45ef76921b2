package migrate

import (
	"net/http"
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
)

// A migration does not succeed while dead letters wait on the source, in a queue that is in service or retired.
func TestWaitingDeadLetters(t *testing.T) {
	for _, flag := range []string{"--from", "--to"} {
		t.Run(flag, func(t *testing.T) {
			p := startWayBack(t, "", "").pair(t)
			p.flag = flag
			from, to := p.source, p.target
			if flag == "--to" {
				from, to = to, from
			}
			from.fill("pay", false, amqp.Table{
				"x-queue-type": "quorum", "x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "work",
				"x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish",
			}, numbered(3))
			p.expect(69, nil, "3 dead letters wait")

			from.ask(http.MethodPatch, "queues/{}/pay/arguments", object{"arguments": object{"x-expires": 100}}, nil)
			must.Eventually(t, "the queue is retired", from.hasRetired)
			from.fill("q", false, nil, numbered(2))
			p.expect(69, []string{"--dry-run"}, "it is retired")
			p.expect(69, nil, "2 messages were moved", "it is retired")
			must.Equal(t, to.hasRetired(), false)

			from.fill("work", false, nil, nil)
			must.Eventually(t, "the retired queue ends", func() bool { return !from.hasRetired() })
			p.expect(0, nil)
			must.Equal(t, to.drain("work"), numbered(3))
		})
	}
}

func (s side) hasRetired() bool {
	var queues []struct{ Name string }
	s.ask(http.MethodGet, "queues/{}", nil, &queues)
	for _, q := range queues {
		if strings.HasPrefix(q.Name, "amq.retired.") {
			return true
		}
	}
	return false
}

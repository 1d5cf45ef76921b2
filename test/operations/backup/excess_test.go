package backup

import (
	"path/filepath"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// A client holds 5 messages of a queue that is at its limit of 10. Neither closing the cluster nor a restore drops any of the 15.
func TestFullQueue_KeepsWhatClientsHeld(t *testing.T) {
	from, to, file := amqpd.Start(t), amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	limited := amqp.Table{"x-max-length": 10, "x-dead-letter-exchange": "amq.fanout"}
	fill(t, from, "q", limited, 5, 1)
	holder := from.Channel()
	for range 5 {
		_, _, err := holder.Get("q", false)
		must.OK(t, err)
	}
	fill(t, from, "q", limited, 10, 1)
	run(t, from, 0, args("standby", "close", "--yes"))
	run(t, from, 0, args("backup", file))
	run(t, from, 0, args("standby", "reopen", "--yes"))
	run(t, to, 0, args("restore", file))

	for _, n := range []*node.Node{from, to} {
		must.Equal(t, ready(t, n, "q"), 15)
		n.Stop()
		n.Restart()
		must.Equal(t, ready(t, n, "q"), 15)
		fill(t, n, "q", limited, 2, 1)
		must.Equal(t, ready(t, n, "q"), 15)
	}
}

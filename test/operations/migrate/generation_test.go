package migrate

import (
	"strings"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
)

// What only RabbitMQ 4 accepts arrives unchanged, and a target of another generation causes a warning.
func TestMigrate_FromGeneration4(t *testing.T) {
	source := amqpd.Start(t, "--sync", "os", "--rabbitmq-generation", "4")
	for generation, warns := range map[string]bool{"3": true, "4": false} {
		t.Run(generation, func(t *testing.T) {
			target := amqpd.Start(t, "--sync", "os", "--rabbitmq-generation", generation)
			p := nodes{"amqp://guest:guest@" + source.Addr, "http://guest:guest@" + source.HTTP, target}.pair(t)
			p.source.policy("policies", "unlimited", 0, object{"delivery-limit": -1})
			p.source.fill("q", false, quorum, numbered(3))
			p.source.fill("located", false, amqp.Table{"x-queue-leader-locator": "balanced"}, numbered(2))
			out, code := p.run()
			if code != 0 || !strings.Contains(out, "Moved 5 messages") || strings.Contains(out, "set rabbitmq-generation=4") != warns {
				t.Errorf("exit code %d:\n%s", code, out)
			}
			p.has(nil, numbered(3))
			var moved struct{ Definition map[string]int }
			if p.target.ask("GET", "policies/{}/unlimited", nil, &moved); moved.Definition["delivery-limit"] != -1 {
				t.Errorf("the policy is %v", moved.Definition)
			}
		})
	}
}

func TestMigrate_AdvisesGeneration43(t *testing.T) {
	source := amqpd.Start(t, "--sync", "os", "--rabbitmq-generation", "4.3")
	target := amqpd.Start(t, "--sync", "os", "--rabbitmq-generation", "4")
	p := nodes{"amqp://guest:guest@" + source.Addr, "http://guest:guest@" + source.HTTP, target}.pair(t)
	p.source.fill("q", false, quorum, numbered(3))
	if out, code := p.run(); code != 0 || !strings.Contains(out, "set rabbitmq-generation=4.3 on the target") {
		t.Errorf("exit code %d:\n%s", code, out)
	}
	p.has(nil, numbered(3))
}

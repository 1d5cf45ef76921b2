package importplan

import (
	"encoding/json"
	"testing"

	"amqpd/internal/definitions/document"
)

// RabbitMQ may have given a tie to the first name. To confirm that by a priority then costs no replica.
func TestMake_TieAsTheTargetReports(t *testing.T) {
	withPriority := func(priority json.Number) Definitions {
		return Definitions{document.Policies: []any{
			item{"vhost": "/", "name": "limits", "pattern": "q", "priority": priority, "definition": item{"max-length": json.Number("9")}},
			item{"vhost": "/", "name": "mirror", "pattern": "q", "priority": json.Number("1"), "definition": item{"ha-mode": "all"}},
		}}
	}
	for reported, discards := range map[string]int{"limits": 0, "mirror": 1, "": 1} {
		q := Queue{Name: Name{"/", "q"}, Winners: [2]string{reported}}
		target := &Target{Definitions: withPriority("1"), Queues: []Queue{q}, Nodes: []string{"a", "b"}}
		target.Definitions[document.Vhosts] = []any{item{"name": "/"}}
		p := Make(target, withPriority("2"), Options{})
		if len(p.Discards) != discards {
			t.Errorf("with the winner %q the discards are %v", reported, p.Discards)
		}
	}
}

package policy

import (
	"math"
	"reflect"
	"testing"

	"amqpd/amqp"
)

func TestInForce(t *testing.T) {
	for name, c := range map[string]struct {
		generation   int
		kind         Kind
		args         amqp.Table
		policy, want Definition
	}{
		"the smaller limit applies": {
			3, Classic, amqp.Table{{Key: "x-max-length", Value: amqp.Long(5)}},
			Definition{"max-length": int64(9), "ha-mode": "all", "alternate-exchange": "x", "federation-upstream": "east"},
			Definition{"max-length": int64(5), "ha-mode": "all", "federation-upstream": "east"},
		},
		"defaults and fallbacks": {
			4, Quorum, nil, Definition{"overflow": "reject-publish-dlx", "dead-letter-strategy": "at-least-once"},
			Definition{"overflow": "drop-head", "dead-letter-strategy": "at-most-once", "delivery-limit": int64(20)},
		},
		"values that JSON lacks": {
			3, Classic, amqp.Table{{Key: "x-consumer-timeout", Value: amqp.Double(math.NaN())}, {Key: "x-delayed-retry-multiplier", Value: amqp.Decimal(1, 15)}},
			nil, Definition{"delayed-retry-multiplier": 1.5},
		},
	} {
		s, effective := ResolveIn(c.generation, c.kind, c.args, &Policy{Definition: c.policy}, nil)
		if got := InForce(c.generation, c.args, effective, &s); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

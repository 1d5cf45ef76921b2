package policy

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/rabbitmq/generation"
)

// allDelivery returns arguments that set every delivery row.
func allDelivery() (table amqp.Table) {
	for i := range deliveryRows {
		_, high := sampleValues(&deliveryRows[i])
		table = append(table, amqp.Field{Key: deliveryRows[i].Argument, Value: toWire(high)})
	}
	return table
}

func TestDelivery_OnlyGroupsAndPreparedMessagesAreFixed(t *testing.T) {
	for _, row := range deliveryRows {
		fixed := row.Argument == "x-group-by" || row.Argument == "x-prepared-messages"
		only := allDelivery().Without(row.Argument)
		for _, k := range []Kind{Classic, Quorum} {
			if Changeable(k, row.Argument, nil) == fixed || (Inequivalent(k, allDelivery(), only) != nil) != fixed {
				t.Errorf("%s on a %s queue: changeable %t", row.Argument, k, Changeable(k, row.Argument, nil))
			}
		}
		if (InequivalentRelaxed(allDelivery(), only) != nil) != fixed {
			t.Errorf("%s in a relaxed redeclaration", row.Argument)
		}
		if (!fixed && row.Key != strings.TrimPrefix(row.Argument, "x-")) || (fixed && row.Key != "") {
			t.Errorf("%s has the key %q", row.Argument, row.Key)
		}
	}
}

func TestDelivery_ClassicLimitNeedsRetriesBesideIt(t *testing.T) {
	for text, table := range map[string]amqp.Table{
		"":                                   args("x-delivery-limit", 1, "x-delayed-retry-min", 1),
		"of queue type rabbit_classic_queue": args("x-delivery-limit", 1, "x-delayed-retry-max", 1),
		"is not a valid delivery limit":      args("x-delivery-limit", "1", "x-delayed-retry-min", 1),
	} {
		if bad := CheckArguments(Classic, table); (bad == nil) != (text == "") || bad != nil && !strings.Contains(bad.Error(), text) {
			t.Errorf("%v: %v, want %q", table, bad, text)
		}
	}
	if Inequivalent(Classic, args("x-delivery-limit", 1, "x-delayed-retry-min", 1), nil) != nil {
		t.Error("the limit is compared")
	}
	for _, c := range []struct {
		min     any
		applies bool
	}{{nil, false}, {"wrong", false}, {int64(0), true}} {
		p := Policy{ApplyTo: "queues", Definition: Definition{"delivery-limit": int64(2)}}
		if c.min != nil {
			p.Definition["delayed-retry-min"] = c.min
		}
		matched := NewMatcher([]Policy{p}).Match("q", TargetClassic)
		s, _ := Resolve(Classic, nil, matched, nil)
		if (matched != nil) != c.applies || (s.DeliveryLimit == 2) != c.applies || (p.PassedOver(3, Classic) == nil) != c.applies {
			t.Errorf("with the minimum %v: policy %v, limit %d", c.min, matched, s.DeliveryLimit)
		}
	}
}

func TestDelivery_PluginKeys(t *testing.T) {
	d := Definition{"x-message-deduplication": true, "x-cache-ttl": int64(5), "x-cache-size": int64(6), "cache-size": int64(7)}
	if err := ValidatePolicy(Policy{Definition: d}, false); err != nil || d.Unknown() != nil {
		t.Errorf("%v, unknown %v", err, d.Unknown())
	}
	if s, _ := Resolve(Quorum, nil, policyOf(d), nil); !s.Deduplicate || s.CacheTTL != 5 || s.CacheSize != 7 {
		t.Errorf("%+v", s)
	}
	for _, d := range []Definition{{"x-cache-ttl": "5"}, {"x-delayed-delivery": true}, {"group-by": "g"}, {"prepared-messages": true}} {
		if ValidatePolicy(Policy{Definition: d}, false) == nil {
			t.Errorf("%v passes", d)
		}
	}
}

func TestDelivery_StoredValuesThatAreInvalidAreIgnored(t *testing.T) {
	stored := args("x-delayed-retry-min", -1, "x-group-by", "g", "x-max-priority", 3, "x-cache-ttl", "1",
		"x-delayed-retry-multiplier", amqp.Double(math.NaN()), "x-delayed-delivery", true)
	usable, ignored := Usable(Classic, stored)
	if !usable.Equal(args("x-max-priority", 3, "x-delayed-delivery", true)) || len(ignored) != 4 {
		t.Errorf("usable %v, ignored %v", usable, ignored)
	}
	if _, ignored := Usable(Stream, args("x-delayed-delivery", true)); len(ignored) != 1 {
		t.Errorf("a stream ignores %v", ignored)
	}
	raw := map[string]any{"pattern": "", "definition": map[string]any{"cache-ttl": 9, "prepare-timeout": 0, "x-cache-size": "many"}}
	p, err := DecodeImported("/", "p", raw, false)
	if faults := p.Definition.Ignored(); err != nil || len(faults) != 2 || !slices.ContainsFunc(faults, func(f string) bool { return strings.Contains(f, "many") }) {
		t.Fatalf("%v, ignored %q", err, faults)
	}
	if _, err := DecodePolicy("/", "p", raw, false); err == nil {
		t.Error("a new policy with these values passes")
	}
	want := with(Classic, func(s *Settings) { s.MaxPriority, s.DelayedDelivery, s.CacheTTL = 3, true, 9 })
	if got, _ := Resolve(Classic, stored, &p, nil); !reflect.DeepEqual(got, want) {
		t.Errorf("%+v", got)
	}
}

func TestRabbitMQIgnores(t *testing.T) {
	latest := generation.OfVersion("4.3.0").Number
	for argument, want := range map[string][3]bool{
		"x-message-ttl": {}, "x-unknown": {}, "x-group-by": {true, true, true}, "x-ha-min-in-sync": {true, true, true},
		"x-delayed-retry-min": {true, true, false}, "x-consumer-disconnected-timeout": {true, true, false},
	} {
		got := [3]bool{RabbitMQIgnores(argument, Quorum, generation.V4), RabbitMQIgnores(argument, Classic, latest), RabbitMQIgnores(argument, Quorum, latest)}
		if got != want {
			t.Errorf("%s: got %v, want %v", argument, got, want)
		}
	}
}

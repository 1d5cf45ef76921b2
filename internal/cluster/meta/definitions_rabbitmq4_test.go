package meta

import (
	"os"
	"strings"
	"testing"

	"amqpd/internal/policy"
)

// The file is the output of rabbitmqctl export_definitions on a RabbitMQ 4.2.5 that uses every policy
// key, every operator policy key, and every argument of classic queues, quorum queues and exchanges.
func TestImportRabbitMQ4(t *testing.T) {
	text, err := os.ReadFile("testdata/rabbitmq-4.2.json")
	if err != nil {
		t.Fatal(err)
	}
	s := imported(t, New(), string(text))
	// That command leaves out internal exchanges, so one binding has no destination.
	want := Counts{Vhosts: 3, Users: 2, Exchanges: 3*len(predeclared) + 10, Queues: 12, Bindings: 7}
	if got := s.View().Counts(); got != want {
		t.Errorf("counts %+v, want %+v", got, want)
	}
	for operator, list := range map[bool][]Policy{false: s.View().Policies("all"), true: s.View().OperatorPolicies("all")} {
		if want := map[bool]int{false: 22, true: 11}[operator]; len(list) != want {
			t.Errorf("%d policies, want %d", len(list), want)
		}
		for _, p := range list { // an import also keeps keys without effect, but the API does not take them
			if err := policy.ValidatePolicy(p, operator); err != nil {
				t.Errorf("policy %s: %v", p.Name, err)
			}
		}
	}
	shop, _ := s.View().Vhost("shop")
	if n, _ := shop.Limit(MaxQueues); n != 100 || shop.DefaultQueueType != "quorum" {
		t.Errorf("virtual host: %+v", shop)
	}
	if q, _ := s.Queue("all", "undefined"); q.Kind != "classic" || len(q.Arguments) != 0 {
		t.Errorf("queue of type undefined: %+v", q)
	}
	for _, name := range []string{"arguments.classic", "arguments.quorum"} {
		q, _ := s.Queue("all", name)
		if got := q.settings(nil, nil); "arguments."+q.Kind != name || got.ConsumerTimeout != 3600000 || got.LeaderLocator != "balanced" {
			t.Errorf("queue %s: %+v", name, got)
		}
	}
}

func TestImportLimitsAsPairs(t *testing.T) {
	for limits, valid := range map[string]bool{
		`[]`: true, `[["max-queues",1]]`: true, `[["max-queues"]]`: false, `[[1,1]]`: false, `[1]`: false, `[["max-queues","1"]]`: false,
	} {
		_, err := Import(strings.NewReader(`{"vhosts":[{"name":"v","limits":`+limits+`}]}`), New().View(), ImportOptions{})
		if (err == nil) != valid {
			t.Errorf("%s: %v", limits, err)
		}
	}
}

// Applications declare their queues without a type, so the node's default must reach the importing broker.
func TestExportHasTheDefaultQueueTypeOfTheNode(t *testing.T) {
	s, imported := New(), New()
	apply(t, s, PutVhost{Vhost{Name: "/"}})
	apply(t, s, PutQueue{Queue: Queue{Vhost: "/", Name: "older", Durable: true, Kind: "classic"}})
	var file strings.Builder
	if err := Export(s.View(), &file, ExportOptions{DefaultQueueType: "quorum"}); err != nil {
		t.Fatal(err)
	}
	commands, err := Import(strings.NewReader(file.String()), imported.View(), ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	apply(t, imported, Batch{commands})
	v, _ := imported.View().Vhost("/")
	q, _ := imported.View().Queue("/", "older")
	if v.DefaultQueueType != "quorum" || q.Kind != "classic" {
		t.Errorf("the default is %q, and the queue is %s", v.DefaultQueueType, q.Kind)
	}
}

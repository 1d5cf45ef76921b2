package migrate

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// delayChain leads from the queue wait through two exchanges to work, and from there back to wait. What the first exchange
// cannot route goes to spare.
const delayChain = `{
	'queues': [
		{'name':'wait','durable':true,'arguments':{'x-message-ttl':9,'x-dead-letter-exchange':'first','x-dead-letter-routing-key':'k'}},
		{'name':'work','type':'quorum','durable':true,'arguments':{'x-dead-letter-exchange':'','x-dead-letter-routing-key':'wait',
			'x-dead-letter-strategy':'at-least-once','x-overflow':'reject-publish'}},
		{'name':'spare','durable':true}, {'name':'unrelated'}, {'name':'log','type':'stream','arguments':{'x-max-age':'1D'}}],
	'exchanges': [
		{'name':'first','type':'direct','durable':true,'arguments':{'alternate-exchange':'amq.fanout'}}, {'name':'second','type':'x-consistent-hash'}],
	'bindings': [
		{'source':'first','destination':'second','destination_type':'exchange','routing_key':'k'},
		{'source':'first','destination':'unrelated','routing_key':'other'},
		{'source':'second','destination':'work','routing_key':'1'},
		{'source':'amq.fanout','destination':'spare'}, {'source':'amq.fanout','destination':'log'}],
	'policies': []}`

// inventoryOf reads definitions that have single quotes and no virtual hosts.
func inventoryOf(t *testing.T, definitions string, rabbitMQ bool) *inventory {
	t.Helper()
	definitions = strings.NewReplacer("{'name", `{"vhost":"/","name`, "{'source", `{"vhost":"/","source`, "'", `"`).Replace(definitions)
	v := newInventory()
	v.rabbitMQ = rabbitMQ
	var queues []*listedQueue
	err := json.Unmarshal([]byte(definitions), &struct{ Queues, Policies any }{&queues, &v.policies[0]})
	if err != nil {
		t.Fatal(err)
	}
	for _, q := range queues {
		v.queues[q.key()] = q
	}
	v.addRouting(decoded(t, definitions))
	return v
}

func TestFollow(t *testing.T) {
	onWork := func(definition string) string {
		return `[{'name':'p','pattern':'work','definition':{` + definition + `}}]`
	}
	for _, c := range []struct{ onSource, onTarget, want string }{
		{"", "", "<nil>"},
		{"'unrelated'", "'gone'", "<nil>"},
		{"'x-message-ttl':9", "'x-message-ttl':10", "<nil>"},
		{"'second'", "'gone'", "exchange 'second': the target has no such exchange"},
		{"'direct'", "'topic'", "its type is topic"},
		{"'direct','durable':true", "'direct'", "exchange 'first': it is not durable"},
		{"'alternate-exchange'", "'other'", "alternate exchange 'amq.fanout'"},
		{"'routing_key':'1'", "'routing_key':'2'", "lacks its binding to 'work'"},
		{"'spare'", "'gone'", "queue 'spare': the target has no such queue"},
		{"'spare','durable':true", "'spare'", "queue 'spare': it is not durable"},
		{"'name':'spare'", "'name':'spare','auto_delete':true", "auto-delete"},
		{"'name':'spare'", "'name':'spare','exclusive':true", "exclusive"},
		{"'name':'spare'", "'name':'spare','type':'stream'", "it is a stream"},
		{"'1D'", "'1h'", "max-age is lower"},
		{"'x-dead-letter-exchange':''", "'x-dead-letter-exchange':'x'", "does not have the dead-letter exchange"},
		{"key':'wait'", "key':'x'", "another dead-letter routing key"},
		{"'reject-publish'", "'drop-head'", "at least once"},
		{"[]", onWork("'message-ttl':5"), "message-ttl is 5"},
		{"[]", onWork("'expires':5"), "expires is 5"},
		{"[]", onWork("'max-length':5"), "max-length is 5"},
		{"[]", onWork(fmt.Sprint("'max-length':", fillerLength)), "<nil>"},
		{"[]", onWork("'max-length-bytes':5"), "max-length-bytes is 5"},
		{"[]", onWork("'delivery-limit':20"), "delivery-limit is 20"},
		{"[]", onWork("'message-deduplication':true"), "duplicates"},
		{"[]", `[{'name':'a','pattern':'work','definition':{'expires':5}},{'name':'b','pattern':'work'}]`, "one of several policies"},
		{"[]", `[{'name':'a','pattern':'work','definition':{'expires':5}},{'name':'b','pattern':'work','priority':1}]`, "<nil>"},
	} {
		both := comparison{inventoryOf(t, delayChain, false), inventoryOf(t, strings.ReplaceAll(delayChain, c.onSource, c.onTarget), true)}
		first, _ := both.firstHop(queueKey{"/", "wait"})
		got := fmt.Sprint(both.follow(first).err)
		if !strings.Contains(got, c.want) {
			t.Errorf("%s instead of %s: got %q, want %q", c.onTarget, c.onSource, got, c.want)
		}
	}
}

func TestCheckQueue_OnlyRabbitMQLimitsARecoveredQueue(t *testing.T) {
	const definitions = `{'queues':[{'name':'amqpd.recovered.7'}],'policies':[{'name':'p','pattern':'.*','definition':{'message-ttl':5}}]}`
	for toRabbitMQ, want := range map[bool]string{true: "message-ttl is 5", false: "<nil>"} {
		both := comparison{inventoryOf(t, definitions, false), inventoryOf(t, definitions, toRabbitMQ)}
		got := fmt.Sprint(both.checkQueue(queueKey{"/", "amqpd.recovered.7"}))
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWarnOfBehaviour(t *testing.T) {
	for _, c := range []struct{ fromRabbitMQ, toRabbitMQ, stream, exchange bool }{{true, false, true, true}, {false, true, false, true}, {}} {
		m, out := towards(t, http.NotFound)
		m.comparison = comparison{inventoryOf(t, delayChain, c.fromRabbitMQ), inventoryOf(t, delayChain, c.toRabbitMQ)}
		m.warnOfBehaviour()
		if strings.Contains(out.String(), "'log'") != c.stream || strings.Contains(out.String(), "'second'") != c.exchange {
			t.Errorf("%+v: the command says %q", c, out)
		}
	}
}

func TestCheckRemains_NamesAQueueThatHasGoneDown(t *testing.T) {
	m, _ := towards(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.FormValue("columns"), "state") {
			fmt.Fprint(w, `[{"vhost":"/","name":"q","state":"down"}]`)
		}
	})
	m.source, m.back, m.left = m.target, false, map[queueKey]error{}
	err := m.checkRemains(t.Context())
	if err != nil || !strings.Contains(m.reasons(), "its state on the source is 'down'") {
		t.Errorf("got %q, %v", m.reasons(), err)
	}
}

func TestFollow_TakesOnlyMatchingTopicBindings(t *testing.T) {
	source := inventoryOf(t, `{'queues':[{'name':'amq.gen-1'}],'bindings':[{'source':'amq.topic','destination':'amq.gen-1','routing_key':'a.#'}]}`, true)
	both := comparison{source, newInventory()}
	for key, want := range map[string]string{"a": "unbind", "a.b.c": "unbind", "b.a": "<nil>"} {
		got := fmt.Sprint(both.follow(hop{queueKey{"/", "amq.topic"}, key, true}).err)
		if !strings.Contains(got, want) {
			t.Errorf("key %s: got %q, want %q", key, got, want)
		}
	}
}

func TestTryImport_NeedsAMajority(t *testing.T) {
	m, _ := towards(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"clustered":true}`) })
	m.back = false
	got := fmt.Sprint(m.tryImport(t.Context()))
	if !strings.Contains(got, "no majority") {
		t.Errorf("got %q", got)
	}
}

package migrate

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// answering returns a migration between mocks that give these answers, by route. Single quotes stand for double ones, and
// any other route is an empty list. The answer for "live" is given to a request that bypasses the statistics.
func answering(t *testing.T, answers map[string]string) *migration {
	m, _ := towards(t, func(w http.ResponseWriter, r *http.Request) {
		answer, known := answers[strings.TrimPrefix(r.URL.Path, "/api/")]
		switch {
		case r.URL.Query().Has("disable_stats") && answers["live"] != "":
			answer = answers["live"]
		case !known && (r.URL.Path == "/api/overview" || r.URL.Path == "/api/definitions"):
			answer = "{}"
		case !known:
			answer = "[]"
		case strings.Contains(answer, "'failed'"):
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, strings.ReplaceAll(answer, "'", `"`))
	})
	m.source, m.left = m.target, map[queueKey]error{}
	return m
}

func TestSettledInventory_QueueWithoutStatistics(t *testing.T) {
	for fields, refused := range map[string]bool{
		`'consumers':0,'messages_ready':0,'messages_unacknowledged':0`: false,
		`'messages_ready':0,'messages_unacknowledged':0`:               true,
		`'state':'running'`: true,
		`'state':'down'`:    false, // the plan names it
		`'exclusive':true`:  false,
	} {
		m := answering(t, map[string]string{"queues": "[{'vhost':'/','name':'q'," + fields + "}]"})
		_, err := settledInventory(t.Context(), m.source, 0)
		if (err != nil) != refused || (refused && !strings.Contains(err.Error(), "collect_statistics_interval")) {
			t.Errorf("%s: %v", fields, err)
		}
	}
}

// The statistics of a quorum queue outlive the queue's process.
func TestSettledInventory_OutdatedStatistics(t *testing.T) {
	m := answering(t, map[string]string{
		"queues": "[{'vhost':'/','name':'q','type':'quorum','state':'running','consumers':0,'messages_ready':1,'messages_unacknowledged':0}]",
		"live":   "[{'vhost':'/','name':'q','state':'down'}]",
	})
	v, err := settledInventory(t.Context(), m.source, 0)
	if err != nil {
		t.Fatal(err)
	}
	if unreadable(v.queues[queueKey{"/", "q"}]) == nil {
		t.Error("the queue passes for a running one")
	}
}

func TestTargetAlarm_NodeWithoutStatistics(t *testing.T) {
	const failed = "{'status':'failed','reason':'resource alarm(s) in effect'}"
	for _, c := range []struct{ nodes, check, want string }{
		{"[{'name':'a','running':true}]", failed, "the target accepts no messages"},
		{"[]", failed, "the target accepts no messages"},
		{"[{'name':'a','running':true}]", "{'status':'ok'}", "<nil>"},
		{"[{'name':'a','running':true,'mem_alarm':false,'disk_free_alarm':false},{'name':'b','running':false}]", failed, "<nil>"},
	} {
		err := answering(t, map[string]string{"nodes": c.nodes, "health/checks/alarms": c.check}).targetAlarm(t.Context())
		if !strings.HasPrefix(fmt.Sprint(err), c.want) {
			t.Errorf("%s and %s: %v, want %s", c.nodes, c.check, err, c.want)
		}
	}
}

func TestCountDeadLetters_QueueWithoutStatistics(t *testing.T) {
	m := answering(t, map[string]string{"queues": `[{'vhost':'/','name':'plain','type':'quorum'}, {'vhost':'/','name':'careful','type':'quorum',
		'arguments':{'x-dead-letter-exchange':'x','x-dead-letter-strategy':'at-least-once','x-overflow':'reject-publish'}}]`})
	err := m.countDeadLetters(t.Context())
	if err != nil || len(m.staying) != 1 || !strings.Contains(m.staying[0], "'careful'") {
		t.Errorf("%v; the command names %q", err, m.staying)
	}
}

// Only RabbitMQ's report tells whether a pattern matches that amqpd cannot compile.
func TestCheckQueue_PolicyThatIsNotReported(t *testing.T) {
	const policies = `'policies':[{'name':'p','pattern':'(?|a|q)(*COMMIT)','definition':{'message-ttl':1}}]`
	for fields, skipped := range map[string]bool{`'consumers':0,'messages_ready':0,'messages_unacknowledged':0`: false, `'state':'running'`: true} {
		c := comparison{
			from: inventoryOf(t, `{'queues':[{'name':'q'}]}`, false),
			to:   inventoryOf(t, `{'queues':[{'name':'q',`+fields+`}],`+policies+`}`, true),
		}
		if err := c.checkQueue(queueKey{"/", "q"}); (err != nil) != skipped {
			t.Errorf("%s: %v", fields, err)
		}
	}
}

func TestCheckCheckpoint(t *testing.T) {
	for definition, skipped := range map[string]bool{
		`'max-length':5`: false, `'ha-mode':'all'`: false, `'max-length':0`: true, `'expires':9`: true, `'message-ttl':9`: true, `'overflow':'reject-publish'`: true,
	} {
		m := &migration{policiesLocked: true}
		m.to = inventoryOf(t, `{'policies':[{'name':'host','pattern':'.*','definition':{`+definition+`}}]}`, true)
		m.to.policies[0], m.to.policies[1] = nil, m.to.policies[0]
		if err := m.checkCheckpoint(queueKey{"/", "amqpd.migrate.1"}); (err != nil) != skipped {
			t.Errorf("%s: %v", definition, err)
		}
	}
}

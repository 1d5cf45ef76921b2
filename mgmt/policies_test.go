package mgmt

import (
	"bufio"
	"encoding/json"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"amqpd/cluster/meta"
	"amqpd/policy"
)

// TestPolicies_AsRecorded compares the responses to 162 policies, most of them invalid, with those of
// RabbitMQ 3.10.8. Where RabbitMQ failed with 500, amqpd rejects the request.
func TestPolicies_AsRecorded(t *testing.T) {
	file, err := os.Open("testdata/policies.txt")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	n := newNode(t)
	lines := bufio.NewScanner(file)
	count := 0
	for ; lines.Scan(); count++ {
		var c struct {
			Path   string
			Body   json.RawMessage
			Status int
			Reason any
		}
		if err := json.Unmarshal(lines.Bytes(), &c); err != nil {
			t.Fatal(err)
		}
		w := n.ask("PUT", "/api/"+c.Path+"/%2F/p"+strconv.Itoa(count), string(c.Body))
		var got struct{ Reason any }
		if w.Body.Len() > 0 {
			if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil {
				t.Fatal(err)
			}
		}
		reason, _ := got.Reason.(string)
		switch {
		case c.Status == http.StatusInternalServerError && w.Code == http.StatusBadRequest && strings.HasPrefix(reason, "Validation failed\n\n"):
		case w.Code != c.Status || c.Status >= 400 && got.Reason != c.Reason:
			t.Errorf("%s %s: %d %q; want %d %q", c.Path, c.Body, w.Code, got.Reason, c.Status, c.Reason)
		}
	}
	if count < 150 {
		t.Errorf("%d policies in the file", count)
	}
}

// policyFixture returns a node with a queue of ten messages and a dead-letter queue.
func policyFixture(t *testing.T) *fixture {
	n := newNode(t)
	for _, q := range []string{"q", "dead"} {
		n.want(201, "", "PUT", "/api/queues/%2F/"+q, `{"durable":true}`)
	}
	for i := range 10 {
		n.publish("q", strconv.Itoa(i), "true")
	}
	return n
}

// publish publishes to a queue and checks the response's "routed" field.
func (n *fixture) publish(queue, payload, routed string) {
	n.t.Helper()
	n.want(200, `{"routed":`+routed+`}`, "POST", "/api/exchanges/%2F/amq.default/publish",
		`{"properties":{"delivery_mode":2},"routing_key":"`+queue+`","payload":"`+payload+`","payload_encoding":"string"}`)
}

// shows waits until a column of a queue has the wanted value.
func (n *fixture) shows(queue, column, want string) {
	n.t.Helper()
	n.eventually(`{"`+column+`":`+want+`}`, "/api/queues/%2F/"+queue+"?columns="+column)
}

// eventually waits until a GET of path returns the wanted text.
func (n *fixture) eventually(want, path string) {
	n.t.Helper()
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(time.Millisecond) {
		w := n.ask("GET", path, "")
		if strings.TrimSpace(w.Body.String()) == want {
			return
		}
		if time.Now().After(deadline) {
			n.t.Errorf("%s: %s; want %s", path, w.Body, want)
			return
		}
	}
}

// A policy applies to running queues by the time its PUT returns. The test waits only where a key is a
// duration.
func TestPolicies_ActAtOnce(t *testing.T) {
	put := func(n *fixture, kind, definition string) {
		t.Helper()
		n.want(201, "", "PUT", "/api/"+kind+"/%2F/p", `{"pattern":"^q$","apply-to":"queues","definition":`+definition+`}`)
	}
	at := func(n *fixture, queue, column, want string) {
		t.Helper()
		n.want(200, `{"`+column+`":`+want+`}`, "GET", "/api/queues/%2F/"+queue+"?columns="+column, "")
	}
	for name, f := range map[string]func(n *fixture){
		"max-length": func(n *fixture) {
			put(n, "policies", `{"max-length":3}`)
			n.publish("q", "x", "true")
			at(n, "q", "messages", "3")
		},
		"overflow": func(n *fixture) {
			put(n, "policies", `{"max-length":10,"overflow":"reject-publish"}`)
			w := n.ask("POST", "/api/exchanges/%2F/amq.default/publish", `{"properties":{},"routing_key":"q","payload":"x","payload_encoding":"string"}`)
			if w.Code != 400 || !strings.Contains(w.Body.String(), "Unable to publish message. Check queue limits.") {
				t.Errorf("a full queue: %d %s", w.Code, w.Body)
			}
			at(n, "q", "messages", "10")
		},
		"message-ttl": func(n *fixture) {
			n.want(204, "", "DELETE", "/api/queues/%2F/q/contents", "") // earlier messages have no TTL
			put(n, "policies", `{"message-ttl":1}`)
			n.publish("q", "x", "true")
			n.shows("q", "messages", "0")
		},
		"dead-letter": func(n *fixture) {
			put(n, "policies", `{"max-length":4,"dead-letter-exchange":"","dead-letter-routing-key":"dead"}`)
			n.publish("q", "x", "true")
			n.shows("dead", "messages", "7")
			at(n, "q", "messages", "4")
		},
		"expires": func(n *fixture) {
			put(n, "policies", `{"expires":1}`)
			n.eventually(`{"error":"Object Not Found","reason":"Not Found"}`, "/api/queues/%2F/q")
		},
		"operator": func(n *fixture) {
			put(n, "policies", `{"max-length":8}`)
			put(n, "operator-policies", `{"max-length":2}`)
			n.publish("q", "x", "true")
			at(n, "q", "messages", "2")
			at(n, "q", "operator_policy", `"p"`)
			at(n, "q", "effective_policy_definition", `{"max-length":2}`)
		},
		"mirrors": func(n *fixture) {
			put(n, "policies", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
			at(n, "q", "effective_policy_definition", `{"ha-mode":"exactly","ha-params":2,"ha-sync-mode":"automatic"}`)
			at(n, "q", "messages", "10")
		},
		"taken away": func(n *fixture) {
			put(n, "policies", `{"max-length":10}`)
			at(n, "q", "policy", `"p"`)
			n.want(204, "", "DELETE", "/api/policies/%2F/p", "")
			at(n, "q", "policy", "null")
			n.publish("q", "x", "true")
			at(n, "q", "messages", "11")
		},
	} {
		t.Run(name, func(t *testing.T) { f(policyFixture(t)) })
	}
}

// A pattern is matched against every name, so a deliberately slow one is rejected.
func TestPolicies_PatternsAreBearable(t *testing.T) {
	n := newNode(t)
	put := func(status int, pattern string) {
		t.Helper()
		n.want(status, "", "PUT", "/api/policies/%2F/p", `{"pattern":`+quoted(pattern)+`,"definition":{"max-length":5}}`)
	}
	put(201, "^("+strings.Repeat("orders|", 1000)+"x)$")
	put(204, `^(?!amq\.).*`)
	put(400, strings.Repeat("a", policy.MaxPattern+1))
	put(400, "(a?){500}"+strings.Repeat("(b?){500}", 400))
	put(400, "(")
}

// Oversized patterns stored by an earlier release are kept, match nothing, and are marked as without
// effect.
func TestPolicies_LargePatternsOfBefore(t *testing.T) {
	n := newNode(t)
	large := strings.Repeat("(a?){500}", 400)
	for _, c := range []meta.Command{
		meta.PutPolicy{Policy: policy.Policy{Vhost: "/", Name: "p", Pattern: large, ApplyTo: "all", Definition: policy.Definition{"max-length": int64(1)}}},
		meta.PutPolicy{Policy: policy.Policy{Vhost: "/", Name: "p", Pattern: large, ApplyTo: "all", Definition: policy.Definition{"max-length": int64(1)}}, Operator: true},
		meta.PutPermission{Permission: meta.Permission{Vhost: "/", User: "guest", Configure: ".*", Write: ".*", Read: large}},
		meta.PutTopicPermission{Permission: meta.TopicPermission{Vhost: "/", User: "guest", Exchange: "amq.topic", Write: large, Read: ".*"}},
		queueNamed("aaa"),
	} {
		n.apply(c)
	}
	for _, path := range []string{"policies/%2F/p", "operator-policies/%2F/p", "permissions/%2F/guest", "topic-permissions/%2F/guest"} {
		if got := n.want(200, "", "GET", "/api/"+path, "").Body.String(); !strings.Contains(got, `regular expression is too large"`) {
			t.Errorf("%s says nothing of it: %s", path, got)
		}
	}
	n.want(200, `{"policy":null}`, "GET", "/api/queues/%2F/aaa?columns=policy", "")
	n.want(204, "", "POST", "/api/definitions", n.want(200, "", "GET", "/api/definitions", "").Body.String())
}

// A queue type that does not support one key ignores the whole policy, and the policy reports that.
func TestPolicies_PassedOver(t *testing.T) {
	n := newNode(t)
	for definition, want := range map[string]string{
		`{"max-length":5}`:                 `{}`,
		`{"max-length":5,"ha-mode":"all"}`: `{"passed_over_by":{"quorum":["ha-mode"]}}`,
		`{"delivery-limit":5}`:             `{"passed_over_by":{"classic":["delivery-limit"]}}`,
		`{"alternate-exchange":"a"}`:       `{}`,
	} {
		n.ask("PUT", "/api/policies/%2F/p", `{"pattern":"","definition":`+definition+`}`)
		if got := strings.TrimSpace(n.want(200, "", "GET", "/api/policies/%2F/p?columns=passed_over_by", "").Body.String()); got != want && !(want == "{}" && got == "[]") {
			t.Errorf("%s: %s, want %s", definition, got, want)
		}
	}
}

package mgmt

import (
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/policy"
	"amqpd/mgmt/preview"
	"amqpd/test/node/memcluster"
)

// shownChange is the preview of a change as the API returns it.
type shownChange struct {
	Warnings          []string
	Notes             []preview.Note
	Fixes             []preview.Fix
	Queues, Exchanges map[string]int
	Items             []preview.Entry
	Count             int `json:"filtered_count"`
	Pages             int `json:"page_count"`
}

// decode sends a request that must succeed, and decodes the response.
func (n *fixture) decode(into any, method, path, body string) {
	n.t.Helper()
	text := n.want(200, "", method, path, body).Body.Bytes()
	if err := json.Unmarshal(text, into); err != nil {
		n.t.Fatalf("%s %s: %v in %.300s", method, path, err, text)
	}
}

// wholePreview returns a preview with the items of all its pages. path is below /api/preview.
func (n *fixture) wholePreview(path, body string, pageSize int) (whole shownChange) {
	n.t.Helper()
	for page := 1; page <= max(whole.Pages, 1); page++ {
		var p shownChange
		n.decode(&p, "POST", fmt.Sprintf("/api/preview%s?page=%d&page_size=%d", path, page, pageSize), body)
		p.Items = append(whole.Items, p.Items...)
		whole = p
	}
	if len(whole.Items) != whole.Count {
		n.t.Errorf("%s: the pages have %d items, and the count is %d", path, len(whole.Items), whole.Count)
	}
	return whole
}

// wantSaid checks all sentences of a preview: the warnings, the notes and the fixes.
func (n *fixture) wantSaid(path, body string, want ...string) shownChange {
	n.t.Helper()
	p := n.wholePreview(path, body, 100)
	said := slices.Clone(p.Warnings)
	for _, note := range p.Notes {
		said = append(said, note.Reason+": "+note.Text)
	}
	for _, fix := range p.Fixes {
		said = append(said, fix.Action+": "+fix.Text)
	}
	if !slices.Equal(said, want) {
		n.t.Errorf("%s %s:\n got %q\nwant %q", path, body, said, want)
	}
	return p
}

// declareAll declares durable queues with the given arguments, which are members of a JSON object.
func (n *fixture) declareAll(arguments string, names ...string) {
	n.t.Helper()
	for _, name := range names {
		n.want(201, "", "PUT", "/api/queues/%2F/"+url.PathEscape(name), `{"durable":true,"arguments":{`+arguments+`}}`)
	}
}

const (
	mirrorOrders = `{"pattern":"^orders","definition":{"ha-mode":"all","ha-sync-mode":"automatic"}}`
	ordersTTL    = `{"pattern":"^orders\\.","definition":{"message-ttl":3600000}}`
	addMirroring = "Add mirroring to “ttl”: Only one policy applies to a queue. To mirror 1 queue and keep the settings of “ttl”, " +
		"add the mirroring to that policy (ha-mode: all, ha-sync-mode: automatic)."
	copyTTL = "Copy the keys of “ttl”: Only one policy applies, so this one would hide “ttl”. " +
		"To keep those settings, copy them into this policy (message-ttl: 3600000)."
	lostMirrors = "orders.eu will lose 2 of its 3 replicas, and will no longer survive the loss of a node."
)

func TestPreview_TieAndPriority(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.declareAll("", "orders.eu")
	n.want(201, "", "PUT", "/api/policies/%2F/ttl", ordersTTL)
	p := n.wantSaid("/policies/%2F/ha-all", mirrorOrders,
		"tie: “ha-all” will not apply to orders.eu. Only one policy applies, and “ttl” has the same priority, 0. In a tie, the name that sorts last wins.",
		addMirroring, copyTTL+" It then needs the priority 1.",
		"Use priority 1: With the priority 1, this policy applies instead of “ttl”. Repeat here the keys that must stay.")
	if p.Queues["matched"] != 1 || p.Queues["governed"] != 0 || p.Queues["changes"] != 0 {
		t.Errorf("the totals are %v", p.Queues)
	}
	if fixed := n.wantSaid("/policies/%2F/ha-all", asJSON(p.Fixes[1].Policy)); fixed.Queues["governed"] != 1 {
		t.Errorf("with the fix, the totals are %v", fixed.Queues)
	}
	n.wantSaid("/policies/%2F/ha-all", asJSON(p.Fixes[2].Policy), copyTTL)
	single := n.wholePreview("/policies/%2F/one", `{"pattern":"^orders","priority":-1,"definition":{"ha-mode":"exactly","ha-params":1}}`, 100)
	if strings.Contains(asJSON(single.Fixes), "To mirror") {
		t.Errorf("a policy for one replica gets the fixes %s", asJSON(single.Fixes))
	}
	n.declareAll("", "orders") // a broad policy below a narrow one needs no other priority
	p = n.wantSaid("/policies/%2F/z", `{"pattern":"^orders","priority":-1,"definition":{"ha-mode":"all","ha-sync-mode":"automatic"}}`,
		"lower_priority: “z” will not apply to orders.eu. Only one policy applies, and “ttl” has the higher priority 0.", addMirroring)
	if merged := asJSON(p.Fixes[0].Policy); !strings.Contains(merged, `{"ha-mode":"all","ha-sync-mode":"automatic","message-ttl":3600000}`) {
		t.Errorf("the fix is %s", merged)
	}
}

func TestPreview_LossOfMirroring(t *testing.T) {
	t.Parallel()
	inCluster(t, 3, func(_ *memcluster.Cluster, apis []*fixture) {
		n := apis[1]
		n.want(201, "", "PUT", "/api/policies/%2F/mirror", mirrorOrders)
		n.declareAll("", "orders.eu")
		n.publish("orders.eu", "m", "true") // a new TTL does not endanger it
		const keep = "Keep mirroring: Only one policy applies to a queue. To keep the replicas, copy the mirroring keys of “mirror” into this policy " +
			"(ha-mode: all, ha-sync-mode: automatic)."
		p := n.wantSaid("/policies/%2F/ttl", ordersTTL, lostMirrors, keep)
		n.wantSaid("/policies/%2F/ttl", asJSON(p.Fixes[0].Policy))
		n.wantSaid("/policies/%2F/mirror/deletion", "", lostMirrors)
		n.wantSaid("/policies/%2F/mirror", `{"pattern":"^other","definition":{"ha-mode":"all"}}`, lostMirrors)
		n.wantSaid("/policies/%2F/mirror", `{"pattern":"^orders","definition":{"ha-mode":"exactly","ha-params":2}}`,
			"orders.eu will lose 1 of its 3 replicas.",
			"Keep mirroring: To keep the replicas, leave the mirroring keys of this policy as they were (ha-mode: all, ha-sync-mode: automatic).")
		n.wantSaid("/definitions", `{"vhosts":[{"name":"new"}],"policies":[{"vhost":"/","name":"ttl",`+ordersTTL[1:]+`]}`, "In the virtual host “/”, "+lostMirrors)

		p = n.wantSaid("/policies/%2F/mirror", `{"pattern":"^orders","definition":{"ha-mode":"all","delivery-limit":5}}`, lostMirrors,
			"unsupported_keys: “mirror” will not apply to orders.eu. Classic queues need delayed-retry-min with delivery-limit, or they ignore the whole policy.",
			"Add delayed-retry-min: Classic queues need delayed-retry-min with delivery-limit. With the value 1000, a requeued message waits for a second before it is delivered again.")
		n.wantSaid("/policies/%2F/mirror", asJSON(p.Fixes[0].Policy), "orders.eu will give up on messages that are requeued more than 5 times.")
		n.wantSaid("/policies/%2F/mirror", `{"pattern":"^orders","definition":{"ha-mode":"all","max-age":"1D"}}`, lostMirrors,
			"unsupported_keys: “mirror” will not apply to orders.eu. A classic queue does not support max-age, so it ignores the whole policy. For classic queues, the policy must be without that key.",
			"Remove max-age: Without max-age, the policy applies to queues of the type classic.")

		// The fix says what it does to the other queues that the new policy matches.
		n.declareAll(`"x-queue-type":"quorum"`, "orders.quorum")
		n.declareAll("", "mail.eu")
		n.wantSaid("/policies/%2F/ttl", `{"pattern":"\\.","apply-to":"queues","definition":{"message-ttl":5000}}`, lostMirrors,
			keep+" 1 other queue will get more replicas too. 1 queue of another type will then ignore the whole policy.")
	})
}

func TestPreview_LossOfMessages(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.declareAll("", "a", "b", "empty")
	n.declareAll(`"x-dead-letter-exchange":"amq.fanout"`, "c")
	n.want(201, "", "POST", "/api/bindings/%2F/e/amq.fanout/q/empty", `{}`)
	n.declareAll(`"x-overflow":"reject-publish"`, "rejects")
	for _, queue := range []string{"a", "a", "a", "b", "b", "c", "c", "rejects", "rejects"} {
		n.publish(queue, "12345", "true")
	}
	n.wantSaid("/operator-policies/%2F/cap", `{"pattern":"^(a|b|c|rejects)$","definition":{"max-length":1}}`,
		"a and b will drop 3 messages in all at once, because max-length will be 1.", "c will dead-letter 1 message at once, because max-length will be 1.")
	for arguments, want := range map[string][]string{
		`{"x-max-length-bytes":9}`:        {"c will dead-letter its oldest messages at once, because max-length-bytes will be 9."},
		`{"x-expires":1800000}`:           {"c will be deleted with its messages once it is unused for 30m."},
		`{"x-dead-letter-exchange":null}`: {"c will lose its dead-letter exchange, so it will drop messages that are rejected or expire."},
		`{"x-max-length-bytes":10}`:       nil,
		`{"x-message-ttl":1}`:             nil,
		`{}`:                              nil,
	} {
		n.wantSaid("/queues/%2F/c/arguments", `{"arguments":`+arguments+`}`, want...)
	}
	n.shows("a", "messages", "3")
	n.declareAll(`"x-queue-type":"stream"`, "log")
	n.publish("log", "12345", "true")
	n.wantSaid("/policies/%2F/p", `{"pattern":"log","definition":{"max-length-bytes":1000000}}`)
	n.wantSaid("/policies/%2F/p", `{"pattern":"log","definition":{"max-length-bytes":1,"max-age":"2D"}}`,
		"log may drop its oldest messages, because max-length-bytes will be 1.", "log may drop messages that are older than 2 days.")
}

// These changes drop nothing at once, but they drop later messages that were safe before.
func TestPreview_LossOfASafetyNet(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.declareAll(`"x-queue-type":"quorum"`, "jobs")
	n.want(201, "", "PUT", "/api/exchanges/%2F/events", `{"type":"topic"}`)
	n.want(201, "", "PUT", "/api/exchanges/%2F/events.own", `{"type":"topic","arguments":{"alternate-exchange":"rest"}}`)
	const events, jobs = `{"pattern":"^events","priority":1,"definition":{%s}}`, `{"pattern":"^jobs","definition":{"overflow":"reject-publish"%s}}`
	n.want(201, "", "PUT", "/api/policies/%2F/ae", fmt.Sprintf(events, `"alternate-exchange":"rest"`))
	n.want(201, "", "PUT", "/api/policies/%2F/dlx", fmt.Sprintf(jobs, `,"dead-letter-exchange":"dlx","dead-letter-strategy":"at-least-once"`))

	const unrouted = "The exchange events will lose its alternate exchange, so it will drop messages that match no binding."
	p := n.wantSaid("/policies/%2F/ae/deletion", "", unrouted)
	if p.Exchanges["may_drop_messages"] != 1 || !slices.Equal(p.Items[0].Warnings, p.Warnings) {
		t.Errorf("the totals are %v, and the items %+v", p.Exchanges, p.Items)
	}
	n.wantSaid("/policies/%2F/later", fmt.Sprintf(events, `"federation-upstream-set":"all"`), unrouted,
		"Copy the keys of “ae”: Only one policy applies, so this one would hide “ae”. To keep those settings, copy them into this policy (alternate-exchange: rest).")
	n.wantSaid("/policies/%2F/ae", fmt.Sprintf(events, `"alternate-exchange":"other"`))

	n.wantSaid("/policies/%2F/dlx/deletion", "", "jobs will lose its dead-letter exchange, so it will drop messages that are rejected or expire.")
	n.wantSaid("/policies/%2F/dlx", fmt.Sprintf(jobs, `,"dead-letter-exchange":"dlx"`), "jobs will no longer dead-letter at least once, so dead letters can be lost.")

	n.declareAll(`"x-max-length":1,"x-overflow":"reject-publish"`, "full")
	n.publish("full", "confirmed", "true")
	n.wantSaid("/queues/%2F/full/arguments", `{"arguments":{"x-overflow":null}}`, "full will drop its oldest messages when full, instead of refusing new ones.")
	n.wantSaid("/queues/%2F/full/arguments", `{"arguments":{"x-overflow":null,"x-max-length":null}}`)
}

func TestPreview_ImportLeavesExistingObjectsUnchanged(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.declareAll("", "invoices", "plain")
	n.declareAll(`"x-max-length":5`, "limited", "same")
	n.declareAll(`"x-queue-type":"quorum"`, "safe")
	n.want(201, "", "PUT", "/api/exchanges/%2F/events", `{"type":"topic","durable":true}`)
	const file = `{"queues":[
		{"name":"invoices","durable":true,"arguments":{"x-queue-type":"quorum"}},
		{"name":"plain","durable":true,"arguments":{"x-queue-type":"classic"}},
		{"name":"limited","durable":false,"arguments":{"x-max-length":6,"x-expires":1000}},
		{"name":"same","durable":true,"arguments":{"x-max-length":5}},
		{"name":"new","durable":true,"arguments":{"x-queue-type":"quorum"}}],
		"exchanges":[{"name":"events","type":"fanout","durable":true}]}`
	n.wantSaid("/definitions/%2F", file,
		"exists: The exchange events already exists, so the import leaves it unchanged. Its type stays topic, although the file has fanout.",
		"exists: The queue invoices already exists, so the import leaves it unchanged. Its type stays classic, although the file has quorum.",
		"exists: The queue limited already exists, so the import leaves it unchanged. The file differs in durable, x-expires and x-max-length.")

	n.want(201, "", "PUT", "/api/vhosts/other", "")
	n.wantSaid("/definitions", `{"queues":[{"vhost":"/","name":"invoices","durable":true,"type":"quorum","arguments":{"x-queue-type":"quorum"}}]}`,
		"exists: In the virtual host “/”, the queue invoices already exists, so the import leaves it unchanged. Its type stays classic, although the file has quorum.")

	// The broker's own export differs in nothing, whatever type new queues get.
	n.want(204, "", "PUT", "/api/vhosts/%2F", `{"default_queue_type":"quorum"}`)
	n.wantSaid("/definitions", n.ask("GET", "/api/definitions", "").Body.String())
}

// A queue whose node is down may hold any number of messages.
func TestPreview_QueueThatIsDown(t *testing.T) {
	t.Parallel()
	inCluster(t, 3, func(w *memcluster.Cluster, apis []*fixture) {
		apis[0].want(201, "", "PUT", "/api/queues/%2F/q", `{"durable":true,"node":"amqpd@3"}`)
		apis[0].wantSaid("/policies/%2F/cap", cappingPolicy)
		w.Stop(2)
		w.Pass(10 * time.Second)
		apis[0].wantSaid("/policies/%2F/cap", cappingPolicy, "q may drop its oldest messages, because max-length will be 5. What the queue holds is not known now.")
	})
}

func TestPreview_PagesAndBadInput(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	var queues []string
	for i := range 1200 {
		queues = append(queues, fmt.Sprintf(`{"name":"q%04d","durable":true}`, i))
	}
	n.want(204, "", "POST", "/api/definitions/%2F", `{"queues":[`+strings.Join(queues, ",")+`]}`)
	n.publish("q1100", "m", "true")
	const path, body = "/api/preview/policies/%2F/p", `{"pattern":"^q|^amq.topic","definition":{"max-length":0}}`
	p := n.wholePreview("/policies/%2F/p", body, 500)
	if p.Queues["changes"] != 1200 || p.Exchanges["changes"] != 1 || p.Pages != 3 || p.Items[0].Name != "q1100" || p.Items[1200].Name != "amq.topic" {
		t.Errorf("%d pages, with the totals %v and %v, begin with %s", p.Pages, p.Queues, p.Exchanges, p.Items[0].Name)
	}
	n.want(200, `{"filtered_count":1}`, "POST", path+"?effect=drops_messages,loses_replicas&columns=filtered_count", body)
	n.want(200, `{"items":[]}`, "POST", path+"?page=99&columns=items", body)
	n.want(400, "", "POST", path+"?effect=none", body)
	n.want(400, "", "POST", path+"?page_size=501", body)
	n.want(400, "", "POST", path, `{"pattern":"(","definition":{"max-length":0}}`)
	n.want(404, "", "POST", path+"/deletion", "")
	n.want(404, "", "POST", "/api/preview/queues/%2F/none/arguments", `{"arguments":{}}`)
	n.want(400, "", "POST", "/api/preview/queues/%2F/q0001/arguments", `{"arguments":{"x-max-priority":3}}`)
	n.want(400, "", "POST", "/api/preview/definitions", `{"queues":5}`)

	n.want(200, `{"queues":{"matched":100},"exchanges":{"matched":1}}`, "GET", "/api/preview/pattern/%2F?pattern=q00%7Ctopic", "")
	n.want(200, `{"queues":{"matched":0},"exchanges":{"matched":0}}`, "GET", "/api/preview/pattern/%2F?pattern=q&apply-to=streams", "")
	n.want(400, "", "GET", "/api/preview/pattern/%2F?pattern=(", "")
}

// A new virtual host gets the operator policies of the node's settings, and so do the queues that are imported with it.
func TestPreview_ImportWithDefaults(t *testing.T) {
	t.Parallel()
	n := newNodeWith(t, func(o *broker.Options) {
		pattern, _ := policy.CompilePattern("new")
		o.VhostPolicies = []broker.VhostPolicy{{Pattern: pattern, Policy: policy.Policy{Name: "cap", ApplyTo: "queues", Definition: policy.Definition{"max-length": int64(7)}}}}
	})
	p := n.wantSaid("/definitions", `{"vhosts":[{"name":"new"}],"queues":[{"vhost":"new","name":"q","durable":true}]}`)
	if e := p.Items[0]; e.Name != "q" || e.Before != nil || e.After.OperatorPolicy != "cap" || e.After.Settings["max-length"] != int64(7) {
		t.Errorf("the first item is %s", asJSON(e))
	}
}

// The proposal mirrors one queue, whatever its name, and changes nothing else.
func TestPreview_MirrorOneQueue(t *testing.T) {
	t.Parallel()
	inCluster(t, 3, func(w *memcluster.Cluster, apis []*fixture) {
		n := apis[0]
		odd, long := `a.(b)*\ ü`, strings.Repeat("ü", 127)
		n.declareAll("", "plain", "orders.eu", "ordersXeu", "orders.us", "own", odd, long)
		n.want(201, "", "PUT", "/api/policies/%2F/ttl", `{"pattern":"^orders","priority":4,"definition":{"message-ttl":5000}}`)
		n.want(201, "", "PUT", "/api/policies/%2F/mirror-plain", `{"pattern":"^own$","definition":{"max-length":5,"ha-mode":"exactly","ha-params":1}}`)
		for queue, want := range map[string]string{
			"plain": "create mirror-plain-2", "orders.eu": "create mirror-orders.eu", "own": "change mirror-plain",
			odd: "create mirror-" + odd, long: "create mirror-" + long[:228],
		} {
			var proposal preview.Proposal
			n.decode(&proposal, "GET", "/api/preview/queues/%2F/"+url.PathEscape(queue)+"/mirroring", "")
			p := n.wantSaid("/policies/%2F/"+url.PathEscape(proposal.Policy.Name), asJSON(proposal.Policy))
			if got := proposal.Action + " " + proposal.Policy.Name; got != want || len(p.Items) != 1 {
				w.T.Fatalf("%s: %s, with the items %s; want %s", queue, got, asJSON(p.Items), want)
			}
			e := p.Items[0]
			e.Before.Settings["ha-mode"], e.Before.Settings["ha-params"] = "exactly", 3
			if e.Name != queue || e.After.Replicas != 3 || asJSON(e.Before.Settings) != asJSON(e.After.Settings) {
				w.T.Errorf("%s: %s", queue, asJSON(e))
			}
		}
		n.declareAll(`"x-queue-type":"quorum"`, "quorum")
		_, err := w.Dial(0).QueueDeclare("exclusive", false, false, true, false, nil)
		w.Must(err)
		for queue, status := range map[string]int{"quorum": 400, "exclusive": 400, "none": 404} {
			n.want(status, "", "GET", "/api/preview/queues/%2F/"+queue+"/mirroring", "")
		}
	})
}

func TestPolicies_Reach(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.declareAll("", "orders.eu", "orders.us")
	n.declareAll(`"x-queue-type":"quorum"`, "orders")
	n.want(201, "", "PUT", "/api/exchanges/%2F/orders.in", `{"type":"direct"}`)
	n.want(201, "", "PUT", "/api/policies/%2F/ttl", ordersTTL)
	n.want(201, "", "PUT", "/api/policies/%2F/mirror", mirrorOrders)
	n.want(201, "", "PUT", "/api/operator-policies/%2F/cap", `{"pattern":"eu","definition":{"max-length":5}}`)
	const columns = "columns=name,governed_queues,governed_exchanges,shadowed_by.name"
	n.want(200, `[{"name":"mirror","governed_queues":0,"governed_exchanges":0,"shadowed_by":{"name":"ttl"}},{"name":"ttl","governed_queues":2,"governed_exchanges":1}]`,
		"GET", "/api/policies?reach=true&"+columns, "")
	n.want(200, `[{"ignored_by_queues":1},{"ignored_by_queues":0}]`, "GET", "/api/policies?reach=true&columns=ignored_by_queues", "")
	n.want(200, `[{"name":"cap","governed_queues":1,"governed_exchanges":0}]`, "GET", "/api/operator-policies/%2F?reach=true&"+columns, "")
	n.want(200, `[{"name":"mirror"},{"name":"ttl"}]`, "GET", "/api/policies?"+columns, "")
	n.want(200, `{"ignored_policy":{"name":"mirror"}}`, "GET", "/api/queues/%2F/orders?columns=ignored_policy.name", "")
	n.want(200, `{"name":"orders.eu"}`, "GET", "/api/queues/%2F/orders.eu?columns=name,ignored_policy", "")
}

// The filters select the queues that the counts of GET /api/cluster are about.
func TestQueues_Filters(t *testing.T) {
	t.Parallel()
	inCluster(t, 3, func(w *memcluster.Cluster, apis []*fixture) {
		n := apis[0]
		n.want(201, "", "PUT", "/api/policies/%2F/two", `{"pattern":"^pair","definition":{"ha-mode":"nodes","ha-params":["amqpd@1","amqpd@3"]}}`)
		n.want(201, "", "PUT", "/api/operator-policies/%2F/cap", cappingPolicy)
		n.declareAll("", "alone", "pair")
		n.declareAll(`"x-queue-type":"quorum"`, "quorum")
		n.want(201, "", "PUT", "/api/queues/%2F/far", `{"durable":true,"node":"amqpd@3"}`)
		n.want(204, "", "PUT", "/api/queues/%2F/alone/pause", "")
		check := func(wants map[string]string) {
			w.Pass(10 * time.Second)
			for query, want := range wants {
				var page struct {
					Total int `json:"total_count"`
					Kept  int `json:"filtered_count"`
					Items []struct{ Name string }
				}
				n.decode(&page, "GET", "/api/queues?page=1&"+query, "")
				var names []string
				for _, q := range page.Items {
					names = append(names, q.Name)
				}
				if strings.Join(names, " ") != want || page.Total != 4 || page.Kept != len(names) {
					w.T.Errorf("%s: %+v, want %s", query, page, want)
				}
			}
		}
		check(map[string]string{
			"type=quorum": "quorum", "policy=two": "pair", "policy=none": "", "operator_policy=cap": "quorum", "has_policy=false&type=classic": "alone far",
			"replicas=unprotected": "alone far", "replicas=several": "pair quorum", "replicas=degraded": "", "replicas=one&name=f": "far",
			"state=paused": "alone", "leader=amqpd@3": "far", "in_sync_on=amqpd@3": "far pair quorum",
		})
		w.Stop(2)
		check(map[string]string{
			"replicas=unprotected": "alone far pair", "replicas=degraded": "pair quorum", "state=unavailable": "far", "state=down": "far",
			"state=running": "pair quorum", "leader=amqpd@3": "",
		})
		n.want(200, `{"queues_down":1,"nodes":[{"queues_alone":2},{"queues_alone":0},{"queues_alone":1}]}`, "GET", "/api/cluster?columns=queues_down,nodes.queues_alone", "")
		n.want(400, "", "GET", "/api/queues?state=idle", "")
	})
}

// A node that forbids changes of operator policies refuses their previews too.
func TestPreview_RestrictedOperatorPolicies(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	n.restrictions.NoOperatorPolicyChanges = true
	n.want(405, "", "POST", "/api/preview/operator-policies/%2F/cap", cappingPolicy)
	n.want(200, "", "POST", "/api/preview/policies/%2F/operator-policies", cappingPolicy)
}

func TestPreview_EndOfAFederationLink(t *testing.T) {
	t.Parallel()
	n := newNode(t)
	const upstream = "/api/parameters/federation-upstream/%2F/up"
	const federate = `{"pattern":%q,"definition":{"federation-upstream":"up"}}`
	n.want(201, "", "PUT", "/api/vhosts/other", "{}")
	n.want(201, "", "PUT", upstream, `{"value":{"uri":"amqp:///other"}}`)
	n.want(201, "", "PUT", "/api/exchanges/%2F/fed.a", `{"type":"fanout"}`)
	n.want(201, "", "PUT", "/api/exchanges/%2F/fed.b", `{"type":"fanout"}`)
	n.want(201, "", "PUT", "/api/policies/%2F/fed", fmt.Sprintf(federate, "^fed"))

	n.wantSaid("/policies/%2F/fed/deletion", "",
		`The federation links of the exchanges fed.a and fed.b will end, and delete their queues on the upstream "up" with any messages that wait there.`)
	const endOfB = `The federation link of the exchange fed.b will end, and delete its queue on the upstream "up" with any messages that wait there.`
	n.wantSaid("/policies/%2F/fed", fmt.Sprintf(federate, "^fed.a"), endOfB)
	n.wantSaid("/exchanges/%2F/fed.b/deletion", "", endOfB)
	n.wantSaid("/definitions/%2F", `{"policies":[{"name":"fed","pattern":"^fed.a","definition":{"federation-upstream":"up"}}]}`, endOfB)
	n.wantSaid("/policies/%2F/fed", fmt.Sprintf(federate, "^fed."))

	n.want(204, "", "PUT", upstream, `{"value":{"uri":"amqp:///other","resource-cleanup-mode":"never"}}`)
	n.wantSaid("/policies/%2F/fed/deletion", "")
}

package cli_test

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const shopFile = `exchanges:
  - {name: orders, type: topic}
  - {name: dead, type: fanout}
queues:
  - name: new
    type: quorum
    arguments: {x-message-ttl: 1h, x-dead-letter-exchange: dead}
  - name: failed
bindings:
  - {source: orders, destination: new, routing_key: "order.#"}
  - {source: dead, destination: failed}
policies:
  - {name: cap, pattern: ^failed, definition: {max-length-bytes: 1MB}}
`

// apply runs amqpd apply with a file on standard input.
func (n *testNode) apply(file, name string, flags ...string) result {
	return n.run(file, append([]string{"apply", "-", "--name", name}, flags...)...)
}

// applies is apply for a run that must succeed. It returns all that the command has printed.
func (n *testNode) applies(file, name string, flags ...string) string {
	n.t.Helper()
	r := n.apply(file, name, flags...)
	if r.code != 0 {
		n.t.Fatalf("apply --name %s %q: exit code %d\n%s%s\n%s", name, flags, r.code, r.out, r.errOut, file)
	}
	return r.out + r.errOut
}

// refuses is apply for a run that must fail with a text, and change nothing.
func (n *testNode) refuses(text, file, name string, flags ...string) {
	n.t.Helper()
	before := n.definitions()
	r := n.apply(file, name, flags...)
	if r.code == 0 || !strings.Contains(r.errOut, text) {
		n.t.Errorf("exit code %d, want a failure with %q\n%s%s\n%s", r.code, text, r.out, r.errOut, file)
	}
	if after := n.definitions(); after != before {
		n.t.Errorf("a refused file has changed the broker from\n%s\nto\n%s", before, after)
	}
}

func (n *testNode) definitions() string {
	var text strings.Builder
	n.api(http.MethodGet, "/api/definitions", nil, &text)
	return text.String()
}

// team creates a policymaker with permissions for some names in one virtual host.
func (n *testNode) team(user, vhost, pattern string) *testNode {
	n.api(http.MethodPut, "/api/vhosts/"+vhost, object{}, nil)
	n.api(http.MethodPut, "/api/users/"+user, object{"password": "secret", "tags": "policymaker"}, nil)
	n.api(http.MethodPut, "/api/permissions/"+vhost+"/"+user, object{"configure": pattern, "write": pattern, "read": pattern}, nil)
	remote := *n
	remote.flags = []string{"--url", "http://" + user + ":secret@" + n.Addr("http")}
	return &remote
}

func TestApply_AddsChangesAndPrunesAsAPolicymaker(t *testing.T) {
	n := startNode(t).team("dev", "shop", ".*")
	n.refuses("differs from the file in 7 objects", shopFile, "shop", "--check")
	contains(t, n.applies(shopFile, "shop"), `+ queue "new"`, "x-message-ttl: 3600000", "7 added", "virtual host shop")
	contains(t, n.applies(shopFile, "shop", "--check", "--prune"), "Nothing to change")
	n.ok("publish", "new", "m")

	changed := strings.NewReplacer("1h", "2h", "order.#", "order.*").Replace(shopFile)
	contains(t, n.applies(changed, "shop"), "x-message-ttl: 3600000 -> 7200000", `--prune would delete`, "1 added, 1 changed, 0 deleted")
	n.refuses("add --yes", changed, "shop", "--prune")
	contains(t, n.applies(changed, "shop", "--prune", "--yes"), `- binding from "orders" to queue "new" with key "order.#"`)
	contains(t, n.ok("queue", "peek", "new", "--json").out, `"m"`)

	n.refuses(`"new" will be deleted with 1 message`, "queues: []\n", "shop", "--prune", "--yes")
	contains(t, n.applies("queues: []\n", "shop", "--prune", "--yes", "--discard"), "7 deleted")
	id := strings.Fields(strings.Split(n.ok("undo", "--queue", "new").out, "\n")[1])[0]
	n.ok("exchange", "declare", "orders", "--type", "topic")
	contains(t, n.ok("undo", id, "--yes").out, "1 message and 2 definitions")      // the queue and its binding
	contains(t, n.applies("queues: []\n", "shop", "--prune"), "Nothing to change") // the record has shrunk
}

func TestApply_RefusesABadFileBeforeAnyChange(t *testing.T) {
	n := startNode(t).as("policymaker")
	n.applies(shopFile, "shop")
	const first = "queues:\n  - name: harmless\n"
	for file, cause := range map[string]string{
		"":                              "the file is empty",
		"# nothing\n":                   "the file is empty",
		"{}":                            "the file is empty",
		"queues:\n":                     "the file is empty",
		`{"queues": [{"name": "a"}`:     "line 1",
		first + "---\n" + first:         "a second YAML document",
		first + "bindngs: []\n":         `line 3: there is no section "bindngs"; did you mean "bindings"?`,
		first + "    durabel: true\n":   `line 3: queues have no field "durabel"; did you mean "durable"?`,
		first + "    x-expires: 1h\n":   "put it under arguments",
		first + "    durable: maybe\n":  "line 3: durable must be true or false",
		first + "    type: quorom\n":    `line 2: queue "harmless"`,
		first + "    name: again\n":     "line 3",
		first + "users: [{name: me}]\n": "only an administrator",

		"{\"queues\": [\n{\"name\": \"a\",\n\"nme\": 1}]}":                                          `line 3: queues have no field "nme"`,
		first + "    arguments: {expires: 5}\n":                                                     `did you mean "x-expires"?`,
		first + "    arguments: {x-mesage-ttl: 5}\n":                                                `did you mean "x-message-ttl"?`,
		first + "    arguments: {x-message-ttl: 5 parsecs}\n":                                       "line 3",
		first + "    arguments: {x-max-length: 010}\n":                                              "line 3: 010 is ambiguous",
		first + "  - {name: harmless, durable: false}\n":                                            "line 2 defines it in another way",
		first + "  - {name: failed, type: quorum}\n":                                                `type is "classic" on the broker and "quorum" in the file`,
		first + "  - {name: failed, arguments: {x-max-priority: 5}}\n":                              "cannot be changed",
		first + "exchanges: [{name: orders}]\n":                                                     `type is "topic" on the broker`,
		first + "exchanges: [{name: x, type: topik}]\n":                                             `no exchange type "topik"`,
		first + "bindings: [{source: ordrs, destination: new}]\n":                                   `exchange "ordrs": neither the file nor the broker has it`,
		first + "bindings:\n  - source: orders\n    destination: new\n    routing_key: #\n":         "needs quotes",
		first + "policies: [{name: p, pattern: a, definition: {colour: 1}}]\n":                      `line 3: policy "p"`,
		first + "parameters: [{component: shovel, name: s, value: {src-uri: 'amqp://'}}]\n":         `line 3: shovel "s"`,
		first + "parameters: [{component: internal_checked, name: other, value: ''}]\n":             "no such component",
		first + "parameters: [{component: shovel, name: s, value: {src-uri: '${UNSET_SECRET}'}}]\n": "UNSET_SECRET is empty or not set",
	} {
		n.refuses(cause, file, "shop", "--prune", "--yes", "--discard")
	}
	n.refuses("line 3: binding", first+"bindings: [{source: orders, destination: new, routing_key: "+strings.Repeat("k", 256)+"}]\n", "shop")
}

func TestApply_NamesLosses(t *testing.T) {
	n := startNode(t)
	n.applies(shopFile, "shop")
	n.applies("queues: [{name: other, arguments: {x-dead-letter-exchange: dead}}]\n", "other")
	cut := strings.Replace(shopFile, "  - {source: dead, destination: failed}\n", "", 1)
	contains(t, n.applies(cut, "shop", "--prune", "--dry-run"), "new and other will drop messages that are rejected or expire")

	for range 3 {
		n.ok("publish", "failed", "m")
	}
	n.refuses("failed will drop 2 messages at once", strings.Replace(shopFile, "max-length-bytes: 1MB", "max-length: 1", 1), "shop", "--yes")

	// Both the old and the new state keep all messages, but the state in between does not.
	const file = "queues: [{name: failed, arguments: {%s}}]\npolicies: [{name: cap, pattern: ^failed, definition: {%s}}]\n"
	n.applies(fmt.Sprintf(file, "", "max-length: 9"), "shop")
	n.refuses("before the changes that follow", fmt.Sprintf(file, "x-overflow: reject-publish", "max-length: 1"), "shop", "--yes")
}

func TestApply_NamesTheLossOfDelayedMessages(t *testing.T) {
	n := startNode(t)
	const file = `exchanges: [{name: later, type: x-delayed-message, arguments: {x-delayed-type: %s}}, {name: next, type: fanout}]
queues: [{name: a}, {name: b}]
bindings: [%s]
`
	const toA, toB = "{source: later, destination: a, routing_key: a}", "{source: later, destination: b, routing_key: b}"
	const toNext = "{source: later, destination: next, destination_type: exchange}"
	for i, c := range []struct {
		kind, before, after string
		loses               bool
	}{
		{"fanout", toA, "", true},
		{"fanout", toA + ", " + toB + ", {source: next, destination: a}", toB + ", {source: next, destination: a}", false},
		{"fanout", toNext + ", {source: next, destination: a}", toNext, true},
		{"direct", toA + ", " + toB, toB, true},
		{"direct", toA + ", {source: next, destination: a}", toA + ", " + toB, false},
		{"headers", "{source: later, destination: a, arguments: {k: old}}", "{source: later, destination: a, arguments: {k: new}}", true},
	} {
		team := n.team("dev", fmt.Sprint("v", i), ".*")
		team.flags = append(team.flags, "--vhost", fmt.Sprint("v", i))
		team.applies(fmt.Sprintf(file, c.kind, c.before), "shop")
		after, flags := fmt.Sprintf(file, c.kind, c.after), []string{"--prune", "--yes"}
		if c.loses {
			team.refuses("later may drop the delayed messages", after, "shop", flags...)
			flags = append(flags, "--discard")
		}
		team.applies(after, "shop", flags...)
	}
}

func TestApply_NamesTheLossOfAnUpstreamQueue(t *testing.T) {
	n := startNode(t)
	const exchange = "exchanges: [{name: fed, type: fanout}]\n"
	const policy = "policies: [{name: fed, pattern: ^fed$, definition: {federation-upstream: up}}]\n"
	upstream := func(more string) string {
		return fmt.Sprintf("parameters: [{component: federation-upstream, name: up, value: {uri: 'amqp://%s/none'%s}}]\n", n.Addr("amqp"), more)
	}
	n.applies(exchange+policy+upstream(""), "shop")
	for _, file := range []string{
		exchange,
		exchange + policy,
		exchange + upstream(""),
		policy + upstream(""),
		exchange + policy + upstream(", exchange: other"),
	} {
		n.refuses(`its queue on the upstream "up"`, file, "shop", "--prune", "--yes")
	}
	n.applies(exchange+policy+upstream(", resource-cleanup-mode: never"), "shop")
	n.applies(exchange, "shop", "--prune", "--yes")
}

func TestApply_PrunesNothingOfOthers(t *testing.T) {
	n := startNode(t)
	const shared = "queues: [{name: shared}]\n"
	n.applies("exchanges: [{name: x}]\nqueues: [{name: shared}, {name: bound}]\n", "a")
	n.applies(shared, "b")
	n.ok("exchange", "bind", "x", "bound", "by-hand")
	n.api(http.MethodPut, "/api/exchanges/%2F/fleeting", object{"auto_delete": true}, nil)
	n.applies(shared+"bindings: [{source: fleeting, destination: bound}]\n", "a")
	before := n.definitions()
	contains(t, n.applies("queues: []\n", "a", "--prune"), "another name owns it too", `"by-hand" still needs it`, "auto-delete exchange")
	if n.definitions() != before {
		t.Errorf("something was deleted:\n%s", n.definitions())
	}
	contains(t, n.applies("queues: []\n", "b", "--prune", "--yes"), `- queue "shared"`) // the other name has given it up
}

// A link that enters another virtual host makes the broker delete the marks that it no longer needs. The records of apply are
// stored beside those marks, because 0.8.0 hides that component, and must stay.
func TestApply_RecordIsHiddenAmongTheMarksOfLinks(t *testing.T) {
	n := startNode(t)
	n.applies("queues: [{name: q}]\n", "shop")
	n.api(http.MethodPut, "/api/vhosts/other", object{}, nil)
	n.api(http.MethodPut, "/api/parameters/federation-upstream/%2F/up", object{"value": object{"uri": "amqp:///other"}}, nil)
	contains(t, n.applies("queues: []\n", "shop", "--prune", "--yes"), "1 deleted")
}

func TestApply_KeepsTeamsApart(t *testing.T) {
	n := startNode(t)
	red, blue, far := n.team("red", "shop", "^red"), n.team("blue", "shop", "^blue"), n.team("far", "elsewhere", ".*")
	red.applies("queues: [{name: red.1}]\n", "app")
	blue.refuses("refused for user 'blue'", "queues: [{name: blue.1}, {name: red.2}]\n", "blue")
	blue.refuses("choose another name", "queues: [{name: blue.1}]\n", "app", "--prune", "--yes")
	far.refuses("virtual host", "queues: [{name: q, vhost: shop}]\n", "app")
	far.fails("virtual host", "export", "--vhost", "shop")
	contains(t, far.applies("queues: []\n", "app", "--prune"), "Nothing to change")
	n.refuses(`also owns objects in the virtual hosts ["shop"]`, "queues: [{name: q, vhost: elsewhere}]\n", "app", "--prune", "--yes")
	contains(t, n.applies("queues: [{name: q, vhost: elsewhere}]\n", "app", "--prune", "--vhost", "elsewhere"), "0 deleted")
	contains(t, red.applies("queues: []\n", "app", "--prune", "--yes"), `- queue "red.1"`)
	if text := n.definitions(); strings.Contains(text, "internal_checked") || strings.Contains(text, "internal_imported") {
		t.Errorf("an export has records of ownership:\n%s", text)
	}
}

func TestApply_PrunesAllThatItsNameOwns(t *testing.T) {
	n := startNode(t)
	team := n.team("dev", "shop", ".*")
	n.api(http.MethodPut, "/api/vhosts/staging", object{}, nil)
	n.applies("users: [{name: theirs, password: secret}]\nqueues: [{name: theirs, vhost: shop}]\n", "other")
	before := n.definitions()
	const logins = "users: [{name: app, password: secret}]\npermissions: [{user: app, vhost: shop, configure: '', write: '', read: ''}]\n"
	const queue = "queues: [{name: q}]\n"

	n.applies(logins, "app")
	n.applies(queue, "app", "--vhost", "staging")
	n.refuses("add --vhost", queue, "app", "--prune", "--yes")
	team.refuses("only an administrator may prune", "queues: []\n", "app", "--prune", "--yes")
	contains(t, n.applies("queues: []\n", "app", "--prune", "--vhost", "shop"), "Nothing to change")
	n.refuses("--yes", "queues: []\n", "app", "--prune")
	contains(t, n.applies("queues: []\n", "app", "--prune", "--yes"), `- user "app"`, `- queue "q" in "staging"`, "3 deleted")
	if after := n.definitions(); after != before {
		t.Errorf("the broker has changed from\n%s\nto\n%s", before, after)
	}

	n.applies(logins, "app")
	contains(t, n.applies(queue, "app", "--prune", "--yes"), `- user "app"`)
	n.applies("queues: [{name: q, vhost: shop}, {name: q, vhost: staging}]\n", "two")
	contains(t, n.applies("queues: [{name: q, vhost: shop}]\n", "two", "--prune", "--yes"), `- queue "q" in "staging"`)
}

func TestApply_PassesOverWhatDescribesAnExport(t *testing.T) {
	n := startNode(t)
	contains(t, n.applies(`{"lavinmq_version": "2.4.0", "product_info": {"name": "RabbitMQ"}, "queues": [{"name": "q"}],
		"bindings": [{"source": "amq.direct", "destination": "q", "routing_key": "k", "properties_key": "k"}]}`, "shop"), "2 added")
	n.refuses(`no section "vhost"`, "vhost: shop\nqueues: []\n", "shop")
}

func TestDefinitions_MeanWhatApplyMeans(t *testing.T) {
	t.Setenv("APP_PASSWORD", "a secret")
	const file = shopFile + `vhosts: [{name: shop, default_queue_type: quorum, limits: {max-stored-bytes: 1GB}}]
users: [{name: app, password: "${APP_PASSWORD}", limits: {max-connections: 5}}]
permissions: [{user: app, configure: ^$, write: .*, read: .*}]
parameters: [{component: operator_policy, name: cap, value: {pattern: ., definition: {message-ttl: 1h}}}]
`
	path := filepath.Join(t.TempDir(), "shop.yaml")
	if err := os.WriteFile(path, []byte(file), 0o600); err != nil {
		t.Fatal(err)
	}
	contains(t, startNode(t, "definitions", path).applies(file, "shop", "--check"), "Nothing to change")
}

func TestApply_AWholeBroker(t *testing.T) {
	n := startNode(t).as("administrator")
	t.Setenv("APP_PASSWORD", "first secret")
	const file = `vhosts: [{name: shop, description: The shop, default_queue_type: quorum, limits: {max-stored-bytes: 1GB}}]
users:
  - {name: app, password: "${APP_PASSWORD}", limits: {max-connections: 5}}
  - {name: administrator, tags: [administrator]}
permissions: [{user: app, vhost: shop, configure: ^$, write: .*, read: .*}]
topic_permissions: [{user: app, vhost: shop, exchange: amq.topic, write: ^a, read: .*}]
global_parameters: [{name: colour, value: blue}]
parameters: [{vhost: shop, component: operator_policy, name: cap, value: {pattern: ., definition: {message-ttl: 1h}}}]
queues: [{name: q, vhost: shop}]
bindings: [{vhost: shop, source: amq.match, destination: q, routing_key: a/b c, arguments: {x-match: all, n: 1.50}}]
`
	n.applies(file, "all")
	n.applies(file, "all", "--check", "--prune")
	t.Setenv("APP_PASSWORD", "second secret")
	fewer := strings.Replace(file, ", limits: {max-connections: 5}", "", 1)
	said := n.applies(fewer, "all") + n.applies(file, "all", "--json", "--dry-run")
	contains(t, said, `~ user "app"`, "password: ********", "5 -> none")
	if strings.Contains(said, "secret") {
		t.Errorf("the plan shows a password:\n%s", said)
	}
	n.applies(fewer, "all", "--check")
	contains(t, n.applies(file, "part", "--vhost", "shop", "--check"), "outside the virtual host shop")
	contains(t, n.applies("global_parameters: [{name: colour, value: red}]\n", "all", "--prune", "--yes"), "you are that user", "7 deleted")
	contains(t, n.definitions(), "The shop")
}

func TestExport_AppliesWithoutAChange(t *testing.T) {
	n := startNode(t).team("dev", "shop", ".*")
	t.Setenv("FAR", "p@ss word")
	const upstream = "parameters: [{component: federation-upstream, name: far, value: {uri: 'amqp://u:${FAR}@far.invalid'}}]\n"
	n.applies(shopFile+upstream, "shop")
	for _, name := range []string{"007", "true", "null", "a%3A%20b", "%3C%3C", "%23"} {
		n.api(http.MethodPut, "/api/queues/shop/"+name, object{"durable": true, "arguments": object{"x-mesage-ttl": "1", "f": 1.5, "<<": "~"}}, nil)
	}
	n.api(http.MethodPut, "/api/queues/shop/fleeting", object{"auto_delete": true}, nil)
	n.api(http.MethodPost, "/api/bindings/shop/e/orders/q/fleeting", object{}, nil)
	n.api(http.MethodPut, "/api/vhost-limits/shop/max-queues", object{"value": 99}, nil)
	for _, args := range [][]string{{"export"}, {"export", "--json"}} {
		file := n.ok(args...).out
		for _, absent := range []string{"fleeting", "durable", "word", "vhost", "classic"} {
			if strings.Contains(file, absent) {
				t.Errorf("the export has %q:\n%s", absent, file)
			}
		}
		contains(t, n.applies(file, "shop", "--prune"), "Nothing to change")
		n.refuses("has no password for", strings.Replace(file, "far.invalid", "other.invalid", 1), "shop")
	}
	contains(t, n.definitions(), "u:p%40ss%20word@far")
}

// BenchmarkApply_Plan measures a plan that changes every queue of a broker.
func BenchmarkApply_Plan(b *testing.B) {
	for _, queues := range []int{1000, 10_000} {
		b.Run(fmt.Sprint(queues), func(b *testing.B) {
			n := startNode(b).as("policymaker")
			var definitions struct {
				Queues   []object `json:"queues"`
				Bindings []object `json:"bindings"`
			}
			file, bindings := []byte("queues:\n"), []byte("bindings:\n")
			for i := range queues {
				name := fmt.Sprint("q", i)
				definitions.Queues = append(definitions.Queues, object{"name": name})
				definitions.Bindings = append(definitions.Bindings, object{"source": "amq.direct", "destination": name, "routing_key": name})
				file = fmt.Appendf(file, "  - {name: %s, arguments: {x-message-ttl: 1h}}\n", name)
				bindings = fmt.Appendf(bindings, "  - {source: amq.topic, destination: %s, routing_key: %s}\n", name, name)
			}
			n.api(http.MethodPost, "/api/definitions/%2F", definitions, nil)
			n.applies(n.ok("export").out, "big")
			path := filepath.Join(b.TempDir(), "big.yaml")
			if err := os.WriteFile(path, append(file, bindings...), 0o600); err != nil {
				b.Fatal(err)
			}
			b.ReportAllocs()
			for b.Loop() {
				if lines := strings.Count(n.ok("apply", path, "--name", "big", "--prune", "--dry-run").out, "\n"); lines < 4*queues {
					b.Fatalf("the plan has only %d lines", lines)
				}
			}
		})
	}
}

func TestApply_NamesWhatItTakesOver(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "legacy")
	export := n.ok("export").out
	contains(t, n.applies(export, "shop"), `The queue "legacy" exists already. The name "shop" takes it over`)
	if again := n.applies(export, "shop"); strings.Contains(again, "takes it over") {
		t.Errorf("the name takes the queue over a second time:\n%s", again)
	}
}

package mgmt

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/test/node/memcluster"
)

// The users of TestRights, as lists of names. A tenant is named after its tag and has all permissions, as has untagged.
// Reader, writer and configurer have the tag management and one permission. Outsider is a policymaker without any.
const (
	admins       = "administrator"
	policymakers = admins + " policymaker"
	monitors     = admins + " monitoring"
	tenants      = policymakers + " monitoring management"
	readers      = tenants + " reader"
	writers      = tenants + " writer"
	configurers  = tenants + " configurer"
	everybody    = tenants + " reader writer configurer outsider untagged unknown"
)

const cappingPolicy = `{"pattern":"^q","definition":{"max-length":5},"priority":0}`

// rights says who may make each change. It is kept apart from routes, so that a wrong access level there is noticed.
var rights = []struct{ who, method, path, body string }{
	{everybody, "DELETE", "/login", ""},
	{everybody, "POST", "/login", `username=guest&password=guest`},
	{monitors, "DELETE", "/auth/attempts/amqpd@1", ""},
	{monitors, "DELETE", "/auth/attempts/amqpd@1/source", ""},
	{policymakers + " outsider", "PUT", "/health/mutes/0123456789abcdef", `{"seconds":60}`}, // see TestMutes_OfTenants
	{policymakers + " outsider", "DELETE", "/health/mutes/0123456789abcdef", ""},
	{admins, "PUT", "/standbys/ID1", `{"name":"dr1"}`},
	{tenants + " reader writer configurer", "GET", "/preview/exchanges/%2F/amq.topic/routing", ""},
	{tenants + " reader writer configurer outsider", "POST", "/bin/none/undo", ""}, // see TestBin_Rights
	{tenants + " reader writer configurer outsider", "DELETE", "/bin/none", ""},
	{tenants + " reader writer configurer outsider", "POST", "/bin/none/preview", ""},
	{tenants + " reader writer configurer", "POST", "/bin/forget/%2F", `{"filter":{"body":"none"}}`},

	{configurers, "PUT", "/exchanges/%2F/new", `{"type":"direct"}`},
	{configurers, "POST", "/preview/exchanges/%2F/x/deletion", ""},
	{configurers, "DELETE", "/exchanges/%2F/x", ""},
	{configurers, "PUT", "/queues/%2F/new", `{"durable":true}`},
	{configurers, "POST", "/preview/queues/%2F/q/deletion", ""},
	{configurers, "DELETE", "/queues/%2F/q", ""},
	{configurers, "PATCH", "/queues/%2F/q/arguments", `{"arguments":{"x-max-length":9}}`},
	{configurers, "POST", "/preview/queues/%2F/q/arguments", `{"arguments":{"x-max-length":9}}`},
	{configurers, "PUT", "/queues/%2F/q/pause", ""},
	{configurers, "PUT", "/queues/%2F/q/resume", ""},
	{tenants, "DELETE", "/stream/super-streams/%2F/super", ""},
	{writers, "POST", "/exchanges/%2F/x/publish", publishToQ},
	{writers, "POST", "/exchanges/%2F/x/messages", publishToQ},
	{writers, "DELETE", "/mqtt/retained/%2F/t", ""},
	{writers, "DELETE", "/mqtt/retained/%2F?prefix=", ""},
	{readers, "DELETE", "/queues/%2F/q/contents", ""},
	{readers, "POST", "/queues/%2F/q/get", `{"count":1,"ackmode":"ack_requeue_false","encoding":"auto"}`},
	{readers, "POST", "/queues/%2F/q/messages", `{"action":"delete","positions":[1]}`},
	{readers, "POST", "/queues/%2F/q/messages", `{"action":"deliver","positions":[1]}`},
	{readers, "GET", "/queues/%2F/q/counts?by=death", ""},
	{readers, "POST", "/queues/%2F/q/transfers", `{"action":"delete","filter":{"body":"none"}}`},
	{readers, "DELETE", "/stream/%2F/s/names?type=offset&name=g", ""},
	{writers, "DELETE", "/stream/%2F/s/names?type=producer&prefix=", ""},
	{readers, "PUT", "/stream/%2F/s/offsets/g", `{"offset":"first"}`},
	{tenants, "POST", "/queues/%2F/q/messages", `{"action":"commit","positions":[1]}`},
	{tenants, "POST", "/queues/%2F/q/messages", `{"action":"rollback","positions":[1]}`},
	{tenants, "POST", "/preview/queues/%2F/q/transfers", `{"action":"move","destination":{"queue":"s"}}`},
	{tenants, "POST", "/queues/%2F/q/transfers", `{"action":"move","destination":{"queue":"s"}}`},
	{tenants, "POST", "/bindings/%2F/e/x/q/q", `{}`},
	{tenants, "POST", "/preview/bindings/%2F/e/x/q/q/k/deletion", ""},
	{tenants, "DELETE", "/bindings/%2F/e/x/q/q/k", ""},
	{tenants, "PUT", "/stream/super-streams/%2F/other", `{"partitions":1}`},

	{policymakers, "PUT", "/policies/%2F/p", cappingPolicy},
	{policymakers, "POST", "/preview/policies/%2F/p", cappingPolicy},
	{policymakers, "POST", "/preview/policies/%2F/p/deletion", ""},
	{policymakers, "GET", "/topology/export/%2F", ""},
	{policymakers, "POST", "/topology/plan", `{"name":"a","vhost":"/","objects":[]}`},
	{policymakers, "PUT", "/topology/ownership", `{"name":"a","vhost":"/","objects":[]}`},
	{policymakers, "POST", "/topology/batch", `{"requests":[{"method":"PUT","path":"/api/policies/%2F/p","body":` + cappingPolicy + `}]}`},
	{policymakers, "GET", "/preview/pattern/%2F", ""},
	{policymakers, "GET", "/preview/queues/%2F/q/mirroring", ""},
	{policymakers, "DELETE", "/policies/%2F/p", ""},
	{policymakers, "PUT", "/parameters/federation-upstream-set/%2F/set", `{"value":[]}`},
	{policymakers, "DELETE", "/parameters/federation-upstream-set/%2F/set", ""},
	{policymakers, "POST", "/preview/shovels/%2F/none", `{"value":{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://"}}`},
	{policymakers, "POST", "/preview/shovels/%2F/none/deletion", ""},
	{policymakers, "POST", "/preview/shovels/%2F/none/pause", ""},
	{policymakers, "PUT", "/shovels/vhost/%2F/none/pause", ""},
	{policymakers, "PUT", "/shovels/vhost/%2F/none/resume", ""},
	{policymakers, "DELETE", "/shovels/vhost/%2F/none", ""},
	{policymakers, "DELETE", "/shovels/vhost/%2F/none/restart", ""},
	{policymakers, "DELETE", "/federation-links/vhost/%2F/none/amqpd@1/restart", ""},
	{policymakers + " outsider", "PUT", "/global-parameters/g", `{"value":1}`},
	{policymakers + " outsider", "DELETE", "/global-parameters/g", ""},

	// The caps on a tenant, by every route.
	{admins, "PUT", "/vhost-limits/%2F/max-queues", `{"value":-1}`},
	{admins, "DELETE", "/vhost-limits/%2F/max-queues", ""},
	{admins, "PUT", "/user-limits/policymaker/max-channels", `{"value":-1}`},
	{admins, "DELETE", "/user-limits/policymaker/max-channels", ""},
	{admins, "PUT", "/operator-policies/%2F/cap", cappingPolicy},
	{admins, "DELETE", "/operator-policies/%2F/cap", ""},
	{admins, "PUT", "/parameters/vhost-limits/%2F/limits", `{"value":{"max-queues":-1}}`},
	{admins, "DELETE", "/parameters/vhost-limits/%2F/limits", ""},
	{admins, "DELETE", "/parameters/vhost%2Dlimits/%2F/limits", ""},
	{admins, "PUT", "/parameters/operator_policy/%2F/cap", `{"value":` + cappingPolicy + `}`},
	{admins, "DELETE", "/parameters/operator_policy/%2F/cap", ""},
	{admins, "POST", "/definitions", `{"parameters":[{"vhost":"/","component":"vhost-limits","name":"limits","value":{"max-queues":-1}}]}`},
	{admins, "POST", "/definitions/%2F", `{"parameters":[{"vhost":"/","component":"vhost-limits","name":"limits","value":{"max-queues":-1}}]}`},
	{admins, "POST", "/preview/operator-policies/%2F/cap", cappingPolicy},
	{admins, "POST", "/preview/operator-policies/%2F/cap/deletion", ""},
	{admins, "POST", "/preview/vhosts/none/deletion", ""},
	{admins, "POST", "/preview/definitions", "{}"},
	{admins, "POST", "/preview/definitions/%2F", "{}"},
	{admins, "POST", "/import-plan", "{}"},
	{admins, "POST", "/import-plan/%2F", "{}"},
	{admins, "POST", "/all-configuration", `{"parameters":[{"vhost":"/","component":"vhost-limits","name":"limits","value":{"max-queues":-1}}]}`},

	// What belongs to the user guest.
	{admins, "DELETE", "/connections/$connection", ""},
	{admins, "DELETE", "/connections/username/guest", ""},
	{admins, "POST", "/transfers/$transfer/pause", ""},
	{admins, "POST", "/transfers/$transfer/resume", ""},
	{admins, "POST", "/transfers/$transfer/stop", ""},
	{admins, "DELETE", "/transfers/$transfer", ""},
	{tenants + " reader writer configurer outsider", "DELETE", "/stream/connections/%2F/none", ""}, // then as /connections

	// The cluster.
	{admins, "PUT", "/global-parameters/cluster_name", `{"value":"c"}`},
	{admins, "DELETE", "/global-parameters/internal_cluster_id", ""},
	{admins, "DELETE", "/auth/cache/none", ""},
	{admins, "PUT", "/feature-flags/none/enable", ""},
	{admins, "POST", "/rebalance/queues", ""},
	{admins, "POST", "/upgrade/finalize", ""},
	{admins, "PUT", "/cluster-name", ""},
	{admins, "PUT", "/closed", ""},
	{admins, "DELETE", "/closed", ""},
	{admins, "PUT", "/settings/none", ""},
	{admins, "PUT", "/vhosts/none", ""},
	{admins, "DELETE", "/vhosts/none", ""},
	{admins, "POST", "/vhosts/none/deletion/protection", ""},
	{admins, "DELETE", "/vhosts/none/deletion/protection", ""},
	{admins, "POST", "/vhosts/none/start/none", ""},
	{admins, "POST", "/users/bulk-delete", ""},
	{admins, "POST", "/auth/hash_password", ""},
	{admins, "PUT", "/users/none", ""},
	{admins, "DELETE", "/users/none", ""},
	{admins, "PUT", "/permissions/none/none", ""},
	{admins, "DELETE", "/permissions/none/none", ""},
	{admins, "PUT", "/topic-permissions/none/none", ""},
	{admins, "DELETE", "/topic-permissions/none/none", ""},
	{admins, "DELETE", "/topic-permissions/none/none/none", ""},
	{admins, "POST", "/restore/queues/none/none", ""},
	{admins, "POST", "/restore/exchanges/none/none", ""},
	{admins, "POST", "/restore/retained/none", ""},
	{admins, "POST", "/restore/wills/none", ""},
	{admins, "POST", "/restore/sessions/none", ""},
	{admins, "GET", "/health/checks/replica-contents", ""},
	{admins, "GET", "/health/checks/replica-contents/%2F", ""},
	{admins, "GET", "/health/checks/replica-contents/%2F/q", ""},
	{admins, "POST", "/backup/increment", ""},
	{admins, "GET", "/restore", ""},
	{admins, "POST", "/restore/records", ""},
	{admins, "POST", "/restore/begin", ""},
	{admins, "POST", "/restore/positions", ""},
	{admins, "POST", "/restore/end", ""},
	{admins, "POST", "/restore/resume-links", ""},
	{admins, "DELETE", "/nodes/none", ""},
	{admins, "POST", "/nodes/none/actions", ""},
	{admins, "DELETE", "/reset", ""},
	{admins, "DELETE", "/reset/none", ""},
	{admins, "POST", "/queues/none/none/actions", ""},
	{admins, "POST", "/queues/quorum/none/none/replicas/add", ""},
	{admins, "DELETE", "/queues/quorum/none/none/replicas/delete", ""},
	{admins, "POST", "/queues/quorum/replicas/on/none/grow", ""},
	{admins, "DELETE", "/queues/quorum/replicas/on/none/shrink", ""},
	{admins, "POST", "/stream/none/none/replicas/add", ""},
	{admins, "DELETE", "/stream/none/none/replicas/delete", ""},
}

func TestRights_EveryChangeHasARow(t *testing.T) {
	tree, covered := newTree(routes), map[string]bool{}
	for _, row := range rights {
		path, _, _ := strings.Cut(row.path, "?")
		segments, _ := splitPath("/api" + path)
		found, _ := tree.find(segments)
		covered[row.method+found.routes[row.method].path] = true
	}
	for _, r := range routes {
		if r.method != http.MethodGet && !covered[r.method+r.path] {
			t.Errorf("%s %s has no row in rights", r.method, r.path)
		}
	}
}

// TestRights runs the real handlers, since many of them check more than the route's access level.
func TestRights(t *testing.T) {
	t.Parallel()
	inCluster(t, 1, func(w *memcluster.Cluster, apis []*fixture) {
		n := apis[0]
		n.addUsersOfEachKind()
		n.addTargets()
		w.Dial(0)
		var connections []struct{ Name string }
		var transfer struct{ ID string }
		w.Must(json.Unmarshal(n.ask("GET", "/api/connections", "").Body.Bytes(), &connections))
		w.Must(json.Unmarshal(n.ask("POST", "/api/queues/%2F/q/transfers", `{"action":"copy","destination":{"queue":"s"}}`).Body.Bytes(), &transfer))
		names := strings.NewReplacer("$connection", url.PathEscape(connections[0].Name), "$transfer", url.PathEscape(transfer.ID))
		definitions := func() string { return n.ask("GET", "/api/definitions", "").Body.String() }
		for _, row := range rights {
			path, allowed := "/api"+names.Replace(row.path), strings.Fields(row.who)
			before := definitions()
			for user := range strings.FieldsSeq(everybody) {
				if !slices.Contains(allowed, user) {
					n.hasRight(false, user, row.method, path, row.body)
				}
			}
			if definitions() != before {
				w.T.Errorf("%s %s was refused, but has changed the definitions", row.method, path)
			}
			for _, user := range allowed {
				n.hasRight(true, user, row.method, path, row.body)
				n.addTargets()
			}
		}
	})
}

// hasRight checks whether a request passes the checks of rights. It may still fail for other reasons.
func (n *fixture) hasRight(want bool, user, method, path, body string) {
	edits := []edit{as(user)}
	if path == "/api/login" {
		edits = append(edits, header("Content-Type", "application/x-www-form-urlencoded"))
	}
	w := n.ask(method, path, body, edits...)
	text := w.Body.String()
	hidden := w.Code == http.StatusNotFound && strings.HasPrefix(path, "/api/transfers/")
	refused := hidden || w.Code == http.StatusUnauthorized || strings.Contains(text, "ACCESS_REFUSED") || text == `{"deleted":0,"refused":1}`
	if refused == want || w.Code == http.StatusInternalServerError {
		n.t.Errorf("%s %s %s as %s: %d %.200s", method, path, body, user, w.Code, text)
	}
}

func (n *fixture) addUsersOfEachKind() {
	for tag := range strings.FieldsSeq(tenants) {
		n.addUser(tag, []string{tag}, "/")
	}
	n.addUser("untagged", nil, "/")
	n.addUser("outsider", []string{"policymaker"})
	for name, p := range map[string][3]string{"configurer": {".*", "^$", "^$"}, "writer": {"^$", ".*", "^$"}, "reader": {"^$", "^$", ".*"}} {
		n.addUser(name, []string{"management"})
		n.apply(meta.PutPermission{Permission: meta.Permission{User: name, Vhost: "/", Configure: p[0], Write: p[1], Read: p[2]}})
	}
}

// addTargets creates those objects of the table that are missing.
func (n *fixture) addTargets() {
	for _, target := range [][2]string{
		{"/queues/%2F/q", `{"durable":true}`},
		{"/queues/%2F/s", `{"durable":true,"arguments":{"x-queue-type":"stream"}}`},
		{"/exchanges/%2F/x", `{"type":"direct"}`},
		{"/stream/super-streams/%2F/super", `{"partitions":1}`},
		{"/operator-policies/%2F/cap", cappingPolicy},
		{"/parameters/vhost-limits/%2F/limits", `{"value":{"max-queues":100}}`},
	} {
		if n.ask("GET", "/api"+target[0], "").Code != http.StatusNotFound {
			continue
		}
		if w := n.ask("PUT", "/api"+target[0], target[1]); w.Code > 299 {
			n.t.Fatalf("%s: %d %s", target[0], w.Code, w.Body)
		}
	}
	n.want(201, "", "POST", "/api/bindings/%2F/e/x/q/q", `{"routing_key":"k"}`)
	n.ask("POST", "/api/restore/retained/%2F", retainedBlock("t"), header("Content-Type", "application/octet-stream"))
}

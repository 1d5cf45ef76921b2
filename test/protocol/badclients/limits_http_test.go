package badclients

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"amqpd/internal/policy"
	"amqpd/test/internal/system"
	"amqpd/test/node"
)

const (
	// memoryCap is the node's address space limit in these tests.
	memoryCap = 4 << 30
	// replyTimeout is the longest that a reply may take, even on a busy machine.
	replyTimeout = 10 * time.Second
)

// value is a test value for one part of a request, either within or past a limit.
type value struct {
	what string // the template placeholder: name, pattern or deep
	text string
	past bool
}

// values are just below, at and past each limit that policy.Bounds sets on names, patterns and nested
// values.
var values = func() (all []value) {
	for _, size := range []int{policy.MaxName - 1, policy.MaxName, policy.MaxName + 1, 9000} {
		all = append(all, value{"name", strings.Repeat("n", size), size > policy.MaxName})
	}
	for _, size := range []int{policy.MaxPattern - 1, policy.MaxPattern, policy.MaxPattern + 1} {
		all = append(all, value{"pattern", strings.Repeat("p", size), size > policy.MaxPattern})
	}
	all = append(all, value{"pattern", strings.Repeat("(a?){500}", 400), true})
	// The value past the limit comes first, because an import skips a queue that already exists.
	for _, size := range []int{policy.MaxBody + 1, policy.MaxArguments - 1000} {
		all = append(all, value{"deep", `{"a":"` + strings.Repeat("v", size) + `"}`, size > policy.MaxBody})
	}
	for _, depth := range []int{policy.MaxDepth - 2, policy.MaxDepth - 1, policy.MaxDepth, policy.MaxDepth + 1, 9000} {
		all = append(all, value{"deep", strings.Repeat(`{"a":`, depth) + "1" + strings.Repeat("}", depth), depth > policy.MaxDepth})
	}
	return all
}()

// defaultValues fills the placeholders that are not under test.
var defaultValues = map[string]string{"name": "n", "pattern": "^p", "deep": `{"a":1}`}

// variables holds the values of path variables that are not under test. The default is "n".
var variables = map[string]string{
	"vhost": "%2F", "user": "n", "type": "q", "source": "amq.topic", "destination": "n", "exchange": "amq.topic", "component": "federation-upstream",
	"properties": "~", "within": "1", "unit": "days", "port": "1", "id": "0123456789abcdef",
}

const (
	policyBody = `{"pattern":"$pattern","definition":{"max-length":1}}`
	emptyBody  = `{}`
)

// requests holds a body template for each route that takes a body. $name, $pattern and $deep are
// placeholders for test values.
var requests = map[string]string{
	"PUT /api/vhosts/{vhost}":                                     `{"description":"$name"}`,
	"PUT /api/users/{user}":                                       `{"password_hash":"","tags":"$name"}`,
	"POST /api/auth/hash_password":                                `{"password":"$name"}`,
	"POST /api/users/bulk-delete":                                 `{"users":["$name"]}`,
	"PUT /api/permissions/{vhost}/{user}":                         `{"configure":"$pattern","write":"$pattern","read":"$pattern"}`,
	"PUT /api/topic-permissions/{vhost}/{user}":                   `{"exchange":"$name","write":"$pattern","read":"$pattern"}`,
	"PUT /api/policies/{vhost}/{name}":                            policyBody,
	"PUT /api/operator-policies/{vhost}/{name}":                   policyBody,
	"PUT /api/parameters/{component}/{vhost}/{name}":              `{"value":$deep}`,
	"PUT /api/global-parameters/{name}":                           `{"value":$deep}`,
	"PUT /api/queues/{vhost}/{queue}":                             `{"durable":true,"arguments":{"x-a":$deep}}`,
	"PUT /api/exchanges/{vhost}/{exchange}":                       `{"type":"topic","arguments":{"x-a":$deep}}`,
	"PATCH /api/queues/{vhost}/{queue}/arguments":                 `{"arguments":{"x-a":$deep}}`,
	"POST /api/bindings/{vhost}/e/{source}/{type}/{destination}":  `{"routing_key":"$name","arguments":{"x-a":$deep}}`,
	"POST /api/exchanges/{vhost}/{exchange}/messages":             `{"properties":{"headers":{"a":$deep}},"routing_key":"$name","payload":""}`,
	"POST /api/exchanges/{vhost}/{exchange}/publish":              `{"properties":{"headers":{"a":$deep}},"routing_key":"$name","payload":"","payload_encoding":"string"}`,
	"POST /api/queues/{vhost}/{queue}/get":                        `{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}`,
	"PUT /api/queues/{vhost}/{queue}/pause":                       emptyBody,
	"PUT /api/queues/{vhost}/{queue}/resume":                      emptyBody,
	"POST /api/queues/{vhost}/{queue}/messages":                   `{"action":"delete","positions":["$name"]}`,
	"POST /api/queues/{vhost}/{queue}/transfers":                  `{"action":"copy","destination":{"queue":"n"},"filter":{"routing_key_pattern":"$name"}}`,
	"POST /api/preview/queues/{vhost}/{queue}/transfers":          `{"action":"copy","destination":{"queue":"n"},"filter":{"routing_key_pattern":"$name"}}`,
	"POST /api/queues/quorum/replicas/on/{node}/grow":             `{"vhost_pattern":"$pattern","queue_pattern":"$pattern","strategy":"all"}`,
	"POST /api/definitions":                                       `{"queues":[{"name":"1$name","vhost":"/","arguments":{"x-a":$deep}}]}`,
	"POST /api/definitions/{vhost}":                               `{"queues":[{"name":"2$name","arguments":{"x-a":$deep}}]}`,
	"POST /api/import-plan":                                       `{"queues":[{"name":"3$name","vhost":"/","arguments":{"x-a":$deep}}]}`,
	"POST /api/import-plan/{vhost}":                               `{"queues":[{"name":"4$name","arguments":{"x-a":$deep}}]}`,
	"POST /api/preview/definitions":                               `{"queues":[{"name":"5$name","vhost":"/","arguments":{"x-a":$deep}}]}`,
	"POST /api/preview/definitions/{vhost}":                       `{"queues":[{"name":"6$name","arguments":{"x-a":$deep}}]}`,
	"POST /api/preview/policies/{vhost}/{name}":                   policyBody,
	"POST /api/preview/operator-policies/{vhost}/{name}":          policyBody,
	"POST /api/preview/policies/{vhost}/{name}/deletion":          emptyBody,
	"POST /api/preview/operator-policies/{vhost}/{name}/deletion": emptyBody,
	"POST /api/preview/queues/{vhost}/{queue}/arguments":          `{"arguments":{"x-a":$deep}}`,
	"POST /api/preview/shovels/{vhost}/{name}":                    `{"value":$deep}`,
	"POST /api/preview/shovels/{vhost}/{name}/pause":              emptyBody,
	"PUT /api/shovels/vhost/{vhost}/{name}/pause":                 emptyBody,
	"PUT /api/shovels/vhost/{vhost}/{name}/resume":                emptyBody,
	"POST /api/preview/shovels/{vhost}/{name}/deletion":           emptyBody,
	"POST /api/preview/queues/{vhost}/{queue}/deletion":           emptyBody,
	"POST /api/preview/exchanges/{vhost}/{exchange}/deletion":     emptyBody,
	"POST /api/preview/vhosts/{vhost}/deletion":                   emptyBody,
	"POST /api/upgrade/finalize":                                  emptyBody,
	"POST /api/all-configuration":                                 `{"exchanges":[{"name":"$name","vhost":"/","type":"topic"}]}`,
	"PUT /api/vhost-limits/{vhost}/{name}":                        `{"value":1000}`,
	"PUT /api/user-limits/{user}/{name}":                          `{"value":1000}`,
	"PUT /api/cluster-name":                                       `{"name":"$name"}`,
	"POST /api/topology/plan":                                     `{"name":"a","objects":[{"section":"queues","fields":{"vhost":"/","name":"7$name","arguments":{"x-a":$deep}}}]}`,
	"PUT /api/topology/ownership":                                 `{"name":"a","objects":[{"section":"queues","fields":{"vhost":"/","name":"7$name","arguments":{"x-a":$deep}}}]}`,
	"POST /api/topology/batch":                                    `{"requests":[{"method":"PUT","path":"/api/queues/%2F/7$name","body":{"arguments":{"x-a":$deep}}}]}`,
	"PUT /api/health/mutes/{id}":                                  `{"seconds":1,"reason":"$name"}`,
	"PUT /api/settings/{name}":                                    `{"value":"$name"}`,
	"POST /api/queues/{vhost}/{queue}/actions":                    `{"action":"$name"}`,
	"POST /api/nodes/{node}/actions":                              `{"action":"$name"}`,
	"POST /api/queues/quorum/{vhost}/{queue}/replicas/add":        `{"node":"$name"}`,
	"DELETE /api/queues/quorum/{vhost}/{queue}/replicas/delete":   `{"node":"$name"}`,
	"PUT /api/stream/{vhost}/{queue}/offsets/{name}":              `{"offset":"$name"}`,
	"POST /api/stream/{vhost}/{queue}/replicas/add":               `{"node":"$name"}`,
	"DELETE /api/stream/{vhost}/{queue}/replicas/delete":          `{"node":"$name"}`,
	"PUT /api/stream/super-streams/{vhost}/{name}":                `{"binding-keys":"$name","arguments":{"x-a":$deep}}`,
	"POST /api/login":                                             `username=$name&password=$name`,
	"PUT /api/feature-flags/{name}/enable":                        emptyBody,
	"POST /api/rebalance/queues":                                  emptyBody,
	"POST /api/vhosts/{vhost}/start/{node}":                       emptyBody,
	"POST /api/vhosts/{vhost}/deletion/protection":                emptyBody,
	"POST /api/restore/queues/{vhost}/{queue}":                    `$name`,
	"POST /api/restore/exchanges/{vhost}/{exchange}":              `$name`,
	"POST /api/restore/retained/{vhost}":                          `$name`,
	"POST /api/restore/wills/{vhost}":                             `$name`,
	"POST /api/restore/sessions/{vhost}":                          `$name`,
	"POST /api/backup/increment":                                  `{"budget":1,"exclude":"$pattern","held":{"$name":{}}}`,
	"PUT /api/standbys/{id}":                                      `{"name":"$name","exclude":"$pattern"}`,
	"POST /api/bin/forget/{vhost}":                                `{"filter":{"body":"$name"}}`,
	"POST /api/bin/{id}/preview":                                  `{"vhost":"$name","to":"$name"}`,
	"POST /api/bin/{id}/undo":                                     `{"vhost":"$name","to":"$name"}`,
	"PUT /api/closed":                                             `{"reason":$deep}`, // never valid, because closing would end the client that watches the node
	"POST /api/restore/begin":                                     emptyBody,
	"POST /api/restore/positions":                                 `{"$name":1}`,
	"POST /api/restore/records":                                   `{"records":[{"vhost":"$name","owner":"$name","owned":$deep}]}`,
	"POST /api/restore/end":                                       emptyBody,
	"POST /api/restore/resume-links":                              emptyBody,
	"POST /api/transfers/{id}/pause":                              emptyBody,
	"POST /api/transfers/{id}/resume":                             emptyBody,
	"POST /api/transfers/{id}/stop":                               emptyBody,

	"POST /api/preview/bindings/{vhost}/e/{source}/{type}/{destination}/{properties}/deletion": emptyBody,
}

// api is a client of a node's management API.
type api struct {
	t    testing.TB
	base string
}

func (a *api) ask(method, path, body string) (status int, answer []byte) {
	a.t.Helper()
	r, err := http.NewRequestWithContext(a.t.Context(), method, a.base+path, strings.NewReader(body))
	if err != nil {
		a.t.Fatal(err)
	}
	r.SetBasicAuth("guest", "guest")
	r.Header.Set("Content-Type", "application/json")
	if path == "/api/login" {
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	begin := time.Now()
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		a.t.Fatalf("%s %.80s %.80s: %v", method, path, body, err)
	}
	defer got.Body.Close()
	answer, err = io.ReadAll(got.Body)
	if took := time.Since(begin); err != nil || took > replyTimeout {
		a.t.Errorf("%s %.80s %.80s: answered in %v, %v", method, path, body, took, err)
	}
	return got.StatusCode, answer
}

// routes lists the routes in the node's OpenAPI document, with the DELETE routes last.
func (a *api) routes() (all []string) {
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	if _, text := a.ask("GET", "/api/openapi.json", ""); json.Unmarshal(text, &document) != nil {
		a.t.Fatalf("no description: %.200s", text)
	}
	for path, methods := range document.Paths {
		for method := range methods {
			if method != "parameters" && path != "/api/events" && path != "/api/trace/{vhost}" { // these never end
				all = append(all, strings.ToUpper(method)+" "+path)
			}
		}
	}
	slices.SortFunc(all, func(a, b string) int {
		if last := strings.HasPrefix(a, "DELETE"); last != strings.HasPrefix(b, "DELETE") {
			return map[bool]int{true: 1, false: -1}[last]
		}
		return strings.Compare(a, b)
	})
	return all
}

// pathWith fills in the variables of a path, using v for the variable named tried.
func pathWith(path, tried, v string) string {
	var b strings.Builder
	for segment := range strings.SplitSeq(strings.TrimPrefix(path, "/"), "/") {
		b.WriteByte('/')
		name, variable := strings.CutPrefix(segment, "{")
		name = strings.TrimSuffix(name, "}")
		switch usual, known := variables[name]; {
		case !variable:
			b.WriteString(segment)
		case name == tried:
			b.WriteString(url.PathEscape(v))
		case known:
			b.WriteString(usual)
		default:
			b.WriteString("n")
		}
	}
	return b.String()
}

// fillTemplate replaces a template's placeholders with v and with default values.
func fillTemplate(template string, v value) string {
	for what, text := range defaultValues {
		if what == v.what {
			text = v.text
		}
		template = strings.ReplaceAll(template, "$"+what, text)
	}
	return template
}

// startCapped starts a node whose address space is limited to memoryCap.
func startCapped(t *testing.T) (*victim, *api) {
	t.Helper()
	v := start(t)
	system.Limit(t, v.Pid(), syscall.RLIMIT_AS, memoryCap)
	return v, &api{t, "http://" + v.HTTP}
}

// Sends names, patterns and nested values just below, at and past each limit to every route, in the
// path, the query and the body. The node must stay within its memory, answer promptly, reject values
// past a limit, and be able to import its own export.
func TestLimits_EveryRoute(t *testing.T) {
	t.Parallel()
	v, a := startCapped(t)
	tried := 0
	for _, route := range a.routes() {
		method, path, _ := strings.Cut(route, " ")
		body, known := requests[route]
		if !known && method != "GET" && method != "DELETE" {
			t.Errorf("%s: add its body to requests", route)
		}
		a.ready()
		try := func(v value, path, body string) {
			t.Helper()
			tried++
			status, answer := a.ask(method, path, body)
			if status >= 500 && status != http.StatusServiceUnavailable || v.past && method != "GET" && method != "DELETE" && status < 400 {
				t.Errorf("%s with a %s of %d bytes: %d %.200s", route, v.what, len(v.text), status, answer)
			}
			if len(answer) > 1<<20 && v.past {
				t.Errorf("%s with a %s of %d bytes answers with %d", route, v.what, len(v.text), len(answer))
			}
		}
		for _, v := range values {
			for segment := range strings.SplitSeq(path, "/") {
				if name, variable := strings.CutPrefix(segment, "{"); variable && v.what == "name" {
					try(v, pathWith(path, strings.TrimSuffix(name, "}"), v.text), fillTemplate(body, value{}))
				}
			}
			if strings.Contains(body, "$"+v.what) && !(v.past && freeText[route+" "+v.what]) {
				try(v, pathWith(path, "", ""), fillTemplate(body, v))
			}
			if method == "GET" && v.what != "deep" {
				try(v, pathWith(path, "", "")+"?page=1&use_regex=true&columns=name&sort=name&name="+url.QueryEscape(v.text), "")
			}
		}
		if method != "GET" {
			a.readBack(route)
		}
	}
	t.Logf("%d requests, %d MB at most", tried, v.Peak()/node.MB)
	v.alive(t)
}

// freeText lists the fields that are not names, so that the name length limit does not apply.
var freeText = map[string]bool{
	"PUT /api/vhosts/{vhost} name": true, "PUT /api/cluster-name name": true, "PUT /api/users/{user} name": true,
	"PUT /api/standbys/{id} name":     true,
	"POST /api/backup/increment name": true, // the key of a copy, which the node only looks up

	"POST /api/auth/hash_password name": true, // a password
	"POST /api/bin/forget/{vhost} name": true, // a text to search for
}

// ready creates the objects that the paths refer to, which the previous route may have deleted.
func (a *api) ready() {
	a.t.Helper()
	for _, o := range [][2]string{
		{"/api/users/n", `{"password_hash":"","tags":""}`},
		{"/api/queues/%2F/n", `{"durable":true}`},
		{"/api/permissions/%2F/guest", `{"configure":".*","write":".*","read":".*"}`},
	} {
		if status, answer := a.ask("PUT", o[0], o[1]); status >= 300 {
			a.t.Fatalf("PUT %s: %d %s", o[0], status, answer)
		}
	}
}

// readBack imports the node's exported definitions and checks that a second export is identical.
func (a *api) readBack(after string) {
	a.t.Helper()
	_, exported := a.ask("GET", "/api/definitions", "")
	if status, answer := a.ask("POST", "/api/definitions", string(exported)); status != http.StatusNoContent {
		a.t.Fatalf("after %s the node refuses its own definitions: %d %.300s", after, status, answer)
	}
	if _, again := a.ask("GET", "/api/definitions", ""); !bytes.Equal(again, exported) {
		a.t.Errorf("after %s the export differs from the import: %d bytes, %d before", after, len(again), len(exported))
	}
}

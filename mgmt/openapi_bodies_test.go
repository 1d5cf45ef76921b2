package mgmt

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"amqpd/internal/broker"
)

// jsonSchema is the part of JSON Schema that the OpenAPI document uses.
type jsonSchema struct {
	Ref        string `json:"$ref"`
	Type       string
	Enum       []any
	Required   []string
	Properties map[string]*jsonSchema
	Items      *jsonSchema
	AnyOf      []*jsonSchema
}

// documentedBody is the content of a requestBody, as a client reads it.
type documentedBody struct {
	contentType string
	Schema      *jsonSchema
	Example     any
}

// documentedBodies returns the bodies in the OpenAPI document by method and path.
func documentedBodies(t *testing.T) map[string]documentedBody {
	var doc struct {
		Components struct{ Schemas map[string]*jsonSchema }
		Paths      map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal(newNode(t).want(200, "", "GET", "/api/openapi.json", "").Body.Bytes(), &doc); err != nil {
		t.Fatal(err)
	}
	all := map[string]documentedBody{}
	for _, r := range routes {
		var operation struct {
			RequestBody struct{ Content map[string]documentedBody }
		}
		if err := json.Unmarshal(doc.Paths[r.path][strings.ToLower(r.method)], &operation); err != nil {
			t.Fatal(err)
		}
		for contentType, b := range operation.RequestBody.Content {
			b.contentType = contentType
			if name, isReference := strings.CutPrefix(b.Schema.Ref, "#/components/schemas/"); isReference {
				b.Schema = doc.Components.Schemas[name]
			}
			all[r.method+" "+r.path] = b
		}
	}
	return all
}

// anySetting accepts every change of a setting.
type anySetting struct{ noSettings }

func (anySetting) Set(string, string) error { return nil }

// nodeForExamples returns a node with the objects that the examples name, and a route's path on that node.
func nodeForExamples(t *testing.T, r route) (n *fixture, path string) {
	n = newNodeWith(t, func(o *broker.Options) { o.NodeName, o.BinTime = "amqpd@n1", time.Hour })
	n.settings = anySetting{}
	n.want(204, "", "POST", "/api/definitions", `{
		"users":[{"name":"ann"}],
		"permissions":[{"user":"ann","vhost":"/","configure":"","write":"","read":""}],
		"topic_permissions":[{"user":"ann","vhost":"/","exchange":"events","write":"","read":""}],
		"global_parameters":[{"name":"n","value":1}],
		"policies":[{"vhost":"/","name":"n","pattern":"^$","definition":{"max-length":1}}],
		"parameters":[{"vhost":"/","name":"n","component":"operator_policy","value":{"pattern":"^$","definition":{"max-length":1}}},
			{"vhost":"/","name":"n","component":"shovel","value":{"src-uri":"amqp://","src-queue":"a","dest-uri":"amqp://","dest-queue":"b"}}],
		"exchanges":[{"vhost":"/","name":"events","type":"topic"},
			{"vhost":"/","name":"later","type":"x-delayed-message","arguments":{"x-delayed-type":"direct"}}],
		"queues":[{"vhost":"/","name":"orders","arguments":{"x-queue-type":"quorum"}},{"vhost":"/","name":"archive"},
			{"vhost":"/","name":"log","arguments":{"x-queue-type":"stream"}}],
		"bindings":[{"vhost":"/","source":"events","destination":"orders","routing_key":"k"}]}`)
	queue, exchange, name := "orders", "events", "n"
	switch {
	case strings.HasPrefix(r.path, "/api/bin/{id}"):
		return n, strings.Replace(r.path, "/api/bin/{id}", n.purged("mistake"), 1)
	case strings.HasPrefix(r.path, "/api/stream/"):
		queue = "log"
	case strings.HasPrefix(r.path, "/api/restore/"):
		exchange = "later"
	case strings.Contains(r.path, "-limits/"):
		name = "max-connections"
	}
	return n, strings.NewReplacer("{vhost}", "%2F", "{user}", "ann", "{queue}", queue, "{exchange}", exchange, "{name}", name, "{node}", "amqpd@n1",
		"{component}", "shovel", "{source}", "events", "{type}", "q", "{destination}", "orders", "{properties}", "k", "{id}", "0123456789abcdef").Replace(r.path)
}

// watchedBody is a request body that notes whether it was read.
type watchedBody struct {
	io.ReadCloser
	wasRead bool
}

func (b *watchedBody) Read(p []byte) (int, error) {
	b.wasRead = true
	return b.ReadCloser.Read(p)
}

// withoutObject lists the routes without a body whose object nodeForExamples lacks. A handler may answer 404 before it
// would read a body, so TestOpenAPI_DescribesEveryBody cannot check these routes.
var withoutObject = []string{
	"DELETE /api/health/mutes/{id}", "DELETE /api/nodes/{node}", "DELETE /api/stream/super-streams/{vhost}/{name}",
	"DELETE /api/connections/{connection}", "DELETE /api/federation-links/vhost/{vhost}/{id}/{node}/restart",
	"DELETE /api/shovels/vhost/{vhost}/{name}", "DELETE /api/shovels/vhost/{vhost}/{name}/restart", // the shovel may not have started yet
	"DELETE /api/transfers/{id}", "POST /api/transfers/{id}/pause", "POST /api/transfers/{id}/resume", "POST /api/transfers/{id}/stop",
}

// The document describes a body for exactly those routes that read one.
func TestOpenAPI_DescribesEveryBody(t *testing.T) {
	t.Parallel()
	bodies := documentedBodies(t)
	for _, r := range routes {
		if r.method == http.MethodGet {
			continue
		}
		route := r.method + " " + r.path
		t.Run(route, func(t *testing.T) {
			n, path := nodeForExamples(t, r)
			described, isDescribed := bodies[route]
			body := &watchedBody{}
			w := n.ask(r.method, path, "{}", func(request *http.Request) {
				body.ReadCloser, request.Body = request.Body, body
				if isDescribed {
					request.Header.Set("Content-Type", described.contentType)
				}
			})
			if body.wasRead != isDescribed {
				t.Errorf("reads a body: %t; is in requestBodies: %t", body.wasRead, isDescribed)
			}
			if !isDescribed && w.Code == http.StatusNotFound && !slices.Contains(withoutObject, route) {
				t.Errorf("answers %d, perhaps before reading a body; add its object to nodeForExamples", w.Code)
			}
		})
	}
}

// A node accepts each documented example. It refuses the example without a required field, and with a field of another type.
func TestOpenAPI_BodiesAreAsDescribed(t *testing.T) {
	t.Parallel()
	bodies := documentedBodies(t)
	for _, r := range routes {
		b, isDescribed := bodies[r.method+" "+r.path]
		if !isDescribed {
			continue
		}
		t.Run(r.method+" "+r.path, func(t *testing.T) {
			n, path := nodeForExamples(t, r)
			send := func(v any) (int, string) {
				w := n.ask(r.method, path, b.encode(v), header("Content-Type", b.contentType))
				return w.Code, w.Body.String()
			}
			if r.media&blockIn == 0 {
				if err := b.Schema.check(b.Example); err != nil {
					t.Fatalf("the example does not match the schema: %v", err)
				}
				for fault, spoilt := range b.Schema.spoil(b.Example) {
					ignored := strings.HasSuffix(fault, ".vhost is mistyped") && strings.HasSuffix(r.path, "{vhost}") // the path names the virtual host
					if status, _ := send(spoilt); !ignored && status != http.StatusBadRequest && status != http.StatusUnauthorized {
						t.Errorf("the status is %d although %s", status, fault)
					}
				}
			}
			if status, text := send(b.Example); status >= 300 {
				t.Errorf("the example gets %d %s", status, text)
			}
		})
	}
}

// encode returns a value in the body's content type. A block of a backup has no example, and is sent empty.
func (b *documentedBody) encode(v any) string {
	fields, isObject := v.(map[string]any)
	if !isObject {
		return ""
	}
	if b.contentType == "application/json" {
		return asJSON(v)
	}
	form := url.Values{}
	for name, value := range fields {
		form.Set(name, fmt.Sprint(value))
	}
	return form.Encode()
}

// check returns an error unless v matches the schema and has only described fields.
func (s *jsonSchema) check(v any) error {
	if s.AnyOf != nil {
		return s.formOf(v).check(v)
	}
	goTypes := map[string]any{"string": "", "integer": 0.0, "number": 0.0, "boolean": true, "array": []any{}, "object": map[string]any{}}
	if (s.Type != "" && reflect.TypeOf(v) != reflect.TypeOf(goTypes[s.Type])) || (s.Enum != nil && !slices.Contains(s.Enum, v)) {
		return fmt.Errorf("%v is no %s %v", v, s.Type, s.Enum)
	}
	var faults []error
	if items, isArray := v.([]any); isArray && s.Items != nil {
		for _, item := range items {
			faults = append(faults, s.Items.check(item))
		}
	}
	fields, _ := v.(map[string]any)
	for _, name := range s.Required {
		if _, has := fields[name]; !has {
			return fmt.Errorf("%s is missing", name)
		}
	}
	for name, value := range fields {
		if field := s.Properties[name]; field != nil {
			faults = append(faults, field.check(value))
		} else if len(s.Properties) > 0 {
			return fmt.Errorf("%s is not described", name)
		}
	}
	return errors.Join(faults...)
}

// spoil returns copies of a valid value that each break the schema in one place, by a description of the fault.
func (s *jsonSchema) spoil(v any) map[string]any {
	all := map[string]any{}
	if s.AnyOf != nil {
		return s.formOf(v).spoil(v)
	}
	if items, isArray := v.([]any); isArray && s.Items != nil {
		for fault, item := range s.Items.spoil(items[0]) {
			all[fault] = []any{item}
		}
	}
	fields, _ := v.(map[string]any)
	for name, value := range fields {
		field := s.Properties[name]
		if field == nil {
			continue
		}
		changes := field.spoil(value)
		if field.Type != "" {
			changes[" is mistyped"] = []any{[]any{true}}
		}
		for fault, changed := range changes {
			spoilt := maps.Clone(fields)
			spoilt[name] = changed
			all["."+name+fault] = spoilt
		}
		if slices.Contains(s.Required, name) {
			spoilt := maps.Clone(fields)
			delete(spoilt, name)
			all["."+name+" is missing"] = spoilt
		}
	}
	return all
}

// formOf returns the first of the schema's alternatives that v matches, or else the first of all.
func (s *jsonSchema) formOf(v any) *jsonSchema {
	return s.AnyOf[max(0, slices.IndexFunc(s.AnyOf, func(form *jsonSchema) bool { return form.check(v) == nil }))]
}

// The lists in the document are those that the handlers use.
func TestOpenAPI_ListsAreComplete(t *testing.T) {
	var properties, described, actions []string
	for _, f := range propertyFields {
		properties = append(properties, f.key)
	}
	for _, in := range propertyInputs {
		described = append(described, in.name)
	}
	if !slices.Equal(properties, described) {
		t.Errorf("the properties are %q, and the document has %q", properties, described)
	}
	for _, a := range queueActions {
		actions = append(actions, a.name)
	}
	if described := bodyOf("POST /api/queues/{vhost}/{queue}/actions").members[0].choices; !slices.Equal(actions, described) {
		t.Errorf("the actions are %q, and the document has %q", actions, described)
	}
}

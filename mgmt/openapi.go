package mgmt

import (
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// openAPI handles GET /api/openapi.json, which is generated from the route table.
func openAPI(c *call) error {
	byPath := map[string]object{}
	for _, r := range c.s.routes {
		if _, known := byPath[r.path]; !known {
			byPath[r.path] = object{m("parameters", list(variables(r.path)...))}
		}
		byPath[r.path] = append(byPath[r.path], m(strings.ToLower(r.method), of(operation(r))))
	}
	paths := object{}
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		paths = append(paths, m(path, of(byPath[path])))
	}
	return c.item(obj(
		m("openapi", str("3.1.0")),
		m("info", of(obj(m("title", str("amqpd management API")), m("version", str(c.s.broker.RabbitMQVersion()))))),
		m("security", list(of(obj(m("basic", list()))))),
		m("components", of(obj(m("schemas", of(namedSchemas())),
			m("securitySchemes", of(obj(m("basic", of(obj(m("type", str("http")), m("scheme", str("basic"))))))))))),
		m("paths", of(paths)),
	))
}

// variables describes the variables of a path.
func variables(path string) []value {
	var names []value
	for segment := range strings.SplitSeq(path, "/") {
		if name, isVariable := variableName(segment); isVariable {
			names = append(names, of(obj(m("name", str(name)), m("in", str("path")), m("required", boolean(true)),
				m("schema", of(obj(m("type", str("string"))))))))
		}
	}
	return names
}

// operation describes a route. All routes share one error response.
func operation(r route) object {
	security, parameters, body := missing, missing, missing
	if r.access == open {
		security = list()
	}
	if query := queryInputs(r); query != nil {
		var all []value
		for i := range query {
			all = append(all, of(query[i].parameter()))
		}
		parameters = list(all...)
	}
	if request := bodyOf(r.method + " " + r.path); request != nil {
		body = of(request.describe(r.media))
	}
	response := responseSchema(r.method + " " + r.path)
	responses := object{m("default", of(obj(m("description", str("An object with error and reason")))))}
	for _, status := range successes[r.method] {
		responses = append(responses, m(strconv.Itoa(status), of(obj(m("description", str(http.StatusText(status))), m("content", jsonContent(response))))))
	}
	description := "Needs: " + accessTable[r.access].who + "." + routeDetails()[r.method+" "+r.path]
	return obj(m("summary", str(r.doc)), m("description", str(description)), m("security", security),
		m("parameters", parameters), m("requestBody", body), m("responses", of(responses)))
}

// jsonContent describes a JSON body. It is missing without a schema.
func jsonContent(schema object) value {
	if schema == nil {
		return missing
	}
	return of(obj(m("application/json", of(obj(m("schema", of(schema)))))))
}

// successes lists the success statuses of each method.
var successes = map[string][]int{
	http.MethodGet: {http.StatusOK}, http.MethodPut: {http.StatusCreated, http.StatusNoContent},
	http.MethodPost:   {http.StatusOK, http.StatusCreated, http.StatusNoContent},
	http.MethodPatch:  {http.StatusNoContent},
	http.MethodDelete: {http.StatusNoContent},
}

// input describes a query parameter or a body field for the OpenAPI document.
type input struct {
	name     string
	kind     string // a JSON Schema type; "" allows any value, or one of the variants
	doc      string // without a full stop
	choices  []string
	members  []input // the fields of an object, where nil allows any; or those of an array's items, where nil means strings
	open     bool    // fields besides the members are allowed
	variants []input // the forms that the value may have
	required bool
}

// parameter returns the OpenAPI description of a query parameter.
func (in *input) parameter() object {
	return obj(m("name", str(in.name)), m("in", str("query")), m("required", boolean(in.required)), m("description", str(in.doc)),
		m("schema", of(in.schema())))
}

// schema returns the JSON Schema of the input's values.
func (in *input) schema() object {
	switch {
	case in.variants != nil:
		var forms []value
		for i := range in.variants {
			forms = append(forms, of(in.variants[i].documented()))
		}
		return obj(m("anyOf", list(forms...)))
	case in.kind == "":
		return object{}
	case in.kind == "object" && in.members != nil:
		return objectSchema(in.members, in.open)
	}
	o := obj(m("type", str(in.kind)))
	if in.kind == "array" {
		item := input{kind: "string"}
		if in.members != nil {
			item = input{kind: "object", members: in.members, open: in.open}
		}
		o = append(o, m("items", of(item.schema())))
	}
	if in.kind == "object" { // or some generators make a type without fields
		o = append(o, m("additionalProperties", boolean(true)))
	}
	if in.choices != nil {
		o = append(o, m("enum", strs(in.choices)))
	}
	return o
}

// documented returns the input's schema with its description.
func (in *input) documented() object { return append(in.schema(), m("description", str(in.doc))) }

// objectSchema returns the schema of an object with the given members.
func objectSchema(members []input, allowsOthers bool) object {
	properties, needed := object{}, []string{}
	for i := range members {
		in := &members[i]
		properties = append(properties, m(in.name, of(in.documented())))
		if in.required {
			needed = append(needed, in.name)
		}
	}
	return obj(m("type", str("object")), m("properties", of(properties)), m("required", strs(needed)), m("additionalProperties", boolean(allowsOthers)))
}

// Query parameters common to many routes (management-api §4, §5).
var (
	columnInputs = []input{{name: "columns", kind: "string", doc: "Comma-separated keys to return; write nested keys as name.key. Ignored for single connections and channels"}}
	sortInputs   = []input{
		{name: "sort", kind: "string", doc: "The key to sort by; write a nested key as name.key"},
		{name: "sort_reverse", kind: "boolean", doc: "Sort in descending order"},
	}
	pageInputs = []input{
		{name: "page", kind: "integer", doc: "The page number, from 1; without it the whole list is returned"},
		{name: "page_size", kind: "integer", doc: "Items per page, up to 500; default 100"},
		{name: "name", kind: "string", doc: "Text that the name must contain, ignoring case"},
		{name: "use_regex", kind: "boolean", doc: "name is a regular expression"},
	}
)

// nodeInputs describes the query of a health check that can target any node.
var nodeInputs = []input{{name: "node", kind: "string", doc: "The node to check; default: the responding node. Not in RabbitMQ"}}

// routeQueries holds the query parameters specific to one route.
var routeQueries = map[string][]input{
	"GET /api/health/findings":                 findingsInputs,
	"GET /api/health/findings/{vhost}":         findingsInputs,
	"GET /api/timeline":                        timelineInputs,
	"GET /api/bin":                             binInputs,
	"DELETE /api/bin/{id}":                     conditionInputs,
	"GET /api/find/{vhost}":                    findInputs,
	"GET /api/audit":                           auditInputs,
	"GET /api/trace/{vhost}":                   traceInputs,
	"GET /api/queues/{vhost}/{queue}/browse":   browseInputs,
	"GET /api/queues/{vhost}/{queue}/counts":   countsInputs,
	"GET /api/stream/{vhost}/{queue}/messages": streamBrowseInputs,
	"GET /api/stream/{vhost}/{queue}/tracking": trackingInputs,
	"DELETE /api/stream/{vhost}/{queue}/names": deleteNamesInputs,
	"GET /api/mqtt/retained/{vhost}":           retainedListInputs,
	"GET /api/mqtt/retained/{vhost}/{topic}":   retainedInputs,
	"DELETE /api/mqtt/retained/{vhost}":        retainedPurgeInputs,
	"DELETE /api/queues/{vhost}/{queue}": {
		{name: "if-empty", kind: "boolean", doc: "Delete only if it has no messages"}, {name: "if-unused", kind: "boolean", doc: "Delete only if it has no consumers"},
		{name: "strict", kind: "boolean", doc: "With if-empty: count unacknowledged messages too, and allow a quorum queue; not in RabbitMQ"},
	},
	"DELETE /api/exchanges/{vhost}/{exchange}": {{name: "if-unused", kind: "boolean", doc: "Delete only if it is the source of no binding"}},
	"POST /api/rebalance/queues": {
		{name: "type", kind: "string", doc: "The type of the queues to rebalance: all, classic, quorum or stream; default all. Not in RabbitMQ"},
		{name: "vhost_pattern", kind: "string", doc: "A regular expression that the virtual host must match. Not in RabbitMQ"},
		{name: "queue_pattern", kind: "string", doc: "A regular expression that the queue's name must match. Not in RabbitMQ"},
	},
	"GET /api/queues":                    queueFilterInputs(),
	"GET /api/queues/detailed":           queueFilterInputs(),
	"GET /api/queues/{vhost}":            queueFilterInputs(),
	"GET /api/policies":                  reachInputs,
	"GET /api/policies/{vhost}":          reachInputs,
	"GET /api/operator-policies":         reachInputs,
	"GET /api/operator-policies/{vhost}": reachInputs,
	"GET /api/preview/pattern/{vhost}":   patternInputs,
	"GET /api/rebalance/queues/preview":  {previewLimit},
	"GET /api/nodes/{node}/preview":      previewInputs,
	"GET /api/events": {
		{name: "topic", kind: "array", doc: "Up to 16 paths of GET routes below /api to subscribe to, with their queries"},
		{name: "objects", kind: "string", doc: "Comma-separated kinds of objects whose creation and deletion is reported, or all"},
	},
	"POST /api/import-plan":                                         {{name: "limit", kind: "integer", doc: "Lines in each list; default 100"}},
	"POST /api/import-plan/{vhost}":                                 {{name: "limit", kind: "integer", doc: "Lines in each list; default 100"}},
	"GET /api/definitions":                                          {{name: "download", kind: "string", doc: "The file name under which a browser saves the export"}},
	"GET /api/definitions/{vhost}":                                  {{name: "download", kind: "string", doc: "The file name under which a browser saves the export"}},
	"GET /api/preview/exchanges/{vhost}/{exchange}/routing":         routingInputs,
	"GET /api/health/checks/certificate-expiration/{within}/{unit}": nodeInputs,
	"GET /api/health/checks/protocol-listener/{protocol}":           nodeInputs,
	"GET /api/health/checks/node-is-mirror-sync-critical":           nodeInputs,
	"GET /api/health/checks/node-is-quorum-critical":                nodeInputs,
	"GET /api/nodes/{node}": {
		{name: "memory", kind: "boolean", doc: "Include the memory breakdown"}, {name: "binary", kind: "boolean", doc: "Include the breakdown of message bytes"},
		{name: "last_known", kind: "boolean", doc: "For a node that is down, include the samples of the time before; not in RabbitMQ"},
	},
}

// queryInputs returns all query parameters of a route, except the sample ranges of management-api
// §5.1.
func queryInputs(r route) []input {
	all := routeQueries[r.method+" "+r.path]
	if isChangePreview(r.method + " " + r.path) {
		all = changePreviewInputs
	}
	all = slices.Concat(all, sampleInputs(r))
	if r.media&(live|listOut|pagedOut) != 0 {
		all = slices.Concat(all, columnInputs)
	}
	if r.media&(listOut|pagedOut) != 0 {
		all = slices.Concat(all, sortInputs)
	}
	if r.media&pagedOut != 0 {
		all = slices.Concat(all, pageInputs)
	}
	return all
}

package mgmt

import "slices"

// resourceSchema describes a resource for code generators. Both of its schemas allow further fields, because
// requests may have them, as in RabbitMQ, and responses have many statistics.
type resourceSchema struct {
	name     string
	settable []input // in requests and responses
	written  []input // only in requests
	shown    []input // only in responses
	example  string  // of a request

	set, get, list []string // routes
}

var (
	nameField      = input{name: "name", kind: "string", doc: "The name", required: true}
	vhostField     = input{name: "vhost", kind: "string", doc: "The virtual host", required: true}
	durableField   = input{name: "durable", kind: "boolean", doc: "Whether it survives a restart"}
	argumentsField = input{name: "arguments", kind: "object", doc: "Optional arguments, by name"}
)

const bindingsPath = "/api/bindings/{vhost}/e/{source}/{type}/{destination}"

var resourceSchemas = []resourceSchema{
	replicaReportSchema,
	removalSchema,
	undoPreviewSchema,
	undoneSchema,
	{
		name:    "Queue",
		example: `{"durable":true,"auto_delete":false,"arguments":{"x-queue-type":"quorum"},"node":"amqpd@n1"}`,
		settable: []input{
			durableField, argumentsField,
			{name: "auto_delete", kind: "boolean", doc: "Whether it ends with its last consumer"},
			{name: "node", kind: "string", doc: "The node that leads it"},
		},
		shown: []input{
			nameField, vhostField,
			{name: "type", kind: "string", doc: "classic, quorum or stream, as set by the argument x-queue-type"},
			{name: "exclusive", kind: "boolean", doc: "Whether it belongs to one connection"},
			{name: "state", kind: "string", doc: "running, down, leaderless, minority, paused or syncing"},
			{name: "former_arguments", kind: "array", doc: "The earlier sets of arguments with which clients may still declare it, the latest first; absent without any"},
			{name: "effective_policy_definition", kind: "object", doc: "The policy keys that are in force"},
			{name: "consumers", kind: "integer", doc: "The number of consumers"},
			{name: "messages", kind: "integer", doc: "All its messages; absent while its node is down"},
			{name: "messages_ready", kind: "integer", doc: "Those that wait for a consumer"},
			{name: "messages_unacknowledged", kind: "integer", doc: "Those that clients hold"},
			{name: "time_to_delivery", kind: "object", doc: "median_seconds and p95_seconds from arrival to first delivery, in the last five minutes; absent without any"},
			{name: "time_to_ack", kind: "object", doc: "median_seconds and p95_seconds from arrival to acknowledgement, in the last five minutes; absent without any"},
			{name: "max_delivery_rate", kind: "string", doc: "The delivery rate in force, such as 100/s; not in lists"},
			{name: "fair", kind: "object", doc: "A fair queue's settings by, max_unacked and max_rate, its number of keys, its ten largest_keys, other_keys and unread_keys; not in lists"},
		},
		set: []string{"PUT /api/queues/{vhost}/{queue}"}, get: []string{"GET /api/queues/{vhost}/{queue}"},
		list: []string{"GET /api/queues", "GET /api/queues/{vhost}"},
	},
	{
		name:    "Exchange",
		example: `{"type":"topic","durable":true,"auto_delete":false,"internal":false,"arguments":{}}`,
		settable: []input{
			durableField, argumentsField,
			{name: "type", kind: "string", doc: "direct, fanout, topic, headers or a further type; default direct"},
			{name: "auto_delete", kind: "boolean", doc: "Whether it ends with its last binding"},
			{name: "internal", kind: "boolean", doc: "Whether only other exchanges may publish to it"},
		},
		shown: []input{nameField, vhostField},
		set:   []string{"PUT /api/exchanges/{vhost}/{exchange}"}, get: []string{"GET /api/exchanges/{vhost}/{exchange}"},
		list: []string{"GET /api/exchanges", "GET /api/exchanges/{vhost}"},
	},
	{
		name:     "Binding",
		example:  `{"routing_key":"orders.#","arguments":{}}`,
		settable: []input{{name: "routing_key", kind: "string", doc: "The key or pattern that messages must match"}, argumentsField},
		shown: []input{
			vhostField,
			{name: "source", kind: "string", doc: "The exchange", required: true},
			{name: "destination", kind: "string", doc: "The queue or exchange that gets the messages", required: true},
			{name: "destination_type", kind: "string", doc: "What the destination is", choices: []string{"queue", "exchange"}},
			{name: "properties_key", kind: "string", doc: "The last part of the binding's path"},
		},
		set: []string{"POST " + bindingsPath}, get: []string{"GET " + bindingsPath + "/{properties}"},
		list: []string{
			"GET /api/bindings", "GET /api/bindings/{vhost}", "GET " + bindingsPath, "GET /api/queues/{vhost}/{name}/bindings",
			"GET /api/exchanges/{vhost}/{name}/bindings/source", "GET /api/exchanges/{vhost}/{name}/bindings/destination",
		},
	},
	{
		name:    "Policy",
		example: `{"pattern":"^orders","definition":{"max-length":100000},"priority":1,"apply-to":"queues"}`,
		settable: []input{
			{name: "pattern", kind: "string", doc: "A regular expression for names", required: true},
			{name: "definition", kind: "object", doc: "Policy keys, such as ha-mode or max-length, with their values", required: true},
			{name: "priority", kind: "integer", doc: "Of the policies that match, the one with the highest applies"},
			{
				name: "apply-to", kind: "string", doc: "What it can match",
				choices: []string{"all", "queues", "exchanges", "classic_queues", "quorum_queues", "streams"},
			},
		},
		shown: []input{nameField, vhostField},
		set:   []string{"PUT /api/policies/{vhost}/{name}", "PUT /api/operator-policies/{vhost}/{name}"},
		get:   []string{"GET /api/policies/{vhost}/{name}", "GET /api/operator-policies/{vhost}/{name}"},
		list:  []string{"GET /api/policies", "GET /api/policies/{vhost}", "GET /api/operator-policies", "GET /api/operator-policies/{vhost}"},
	},
	{
		name:    "User",
		example: `{"tags":["management"],"password":"change-me","limits":{"max-connections":10}}`,
		settable: []input{
			{name: "tags", kind: "array", doc: "Such as management, policymaker, monitoring or administrator", required: true},
			{name: "password_hash", kind: "string", doc: "The salted hash in Base64, in place of password"},
			{name: "hashing_algorithm", kind: "string", doc: "That of password_hash"},
			{name: "limits", kind: "object", doc: "Limits such as max-connections, with their values"},
		},
		written: []input{{name: "password", kind: "string", doc: "The password"}},
		shown:   []input{nameField},
		set:     []string{"PUT /api/users/{user}"}, get: []string{"GET /api/users/{user}"},
		list: []string{"GET /api/users", "GET /api/users/without-permissions"},
	},
	{
		name:    "Vhost",
		example: `{"description":"The shop","tags":["production"],"tracing":false,"default_queue_type":"quorum"}`,
		settable: []input{
			{name: "description", kind: "string", doc: "A text for operators"},
			{name: "tags", kind: "array", doc: "Labels"},
			{name: "tracing", kind: "boolean", doc: "Whether the firehose is on"},
			{name: "default_queue_type", kind: "string", doc: "For queues that name none; undefined returns to the node's default", choices: []string{"classic", "quorum", "stream", "undefined"}},
		},
		shown: []input{nameField, {name: "protected_from_deletion", kind: "boolean", doc: "Whether its deletion is refused"}},
		set:   []string{"PUT /api/vhosts/{vhost}"}, get: []string{"GET /api/vhosts/{vhost}"}, list: []string{"GET /api/vhosts"},
	},
	{
		name:    "Permission",
		example: `{"configure":"^orders","write":".*","read":".*"}`,
		settable: []input{
			{name: "configure", kind: "string", doc: "A regular expression for the names that the user may declare and delete", required: true},
			{name: "write", kind: "string", doc: "The same for publishing", required: true},
			{name: "read", kind: "string", doc: "The same for consuming", required: true},
		},
		shown: []input{{name: "user", kind: "string", doc: "The user", required: true}, vhostField},
		set:   []string{"PUT /api/permissions/{vhost}/{user}"}, get: []string{"GET /api/permissions/{vhost}/{user}"},
		list: []string{"GET /api/permissions", "GET /api/vhosts/{vhost}/permissions", "GET /api/users/{user}/permissions"},
	},
}

// request returns the body of the routes that set the resource.
func (r *resourceSchema) request() requestBody {
	return requestBody{name: r.name + "Request", routes: r.set, members: slices.Concat(r.settable, r.written), example: r.example}
}

// namedSchemas returns the schemas that operations refer to.
func namedSchemas() object {
	all := obj(m(changePreviewSchema.name, of(objectSchema(changePreviewSchema.shown, true))))
	for i := range resourceSchemas {
		r := &resourceSchemas[i]
		all = append(all, m(r.name, of(objectSchema(slices.Concat(r.shown, r.settable), true))))
	}
	for _, b := range requestBodies {
		if b.name != "" {
			all = append(all, m(b.name, of(objectSchema(b.members, !b.closed))))
		}
	}
	return all
}

// schemaNamed returns a reference to one of namedSchemas.
func schemaNamed(name string) object { return obj(m("$ref", str("#/components/schemas/"+name))) }

// responseSchema returns the schema of a route's response, or nil if it is not described. That of a list
// holds without the parameters page and columns.
func responseSchema(route string) object {
	if isChangePreview(route) {
		return schemaNamed(changePreviewSchema.name)
	}
	for i := range resourceSchemas {
		switch r := &resourceSchemas[i]; {
		case slices.Contains(r.get, route):
			return schemaNamed(r.name)
		case slices.Contains(r.list, route):
			return obj(m("type", str("array")), m("items", of(schemaNamed(r.name))))
		}
	}
	return nil
}

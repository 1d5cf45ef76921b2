package mgmt

import (
	"cmp"
	"slices"

	"amqpd/mgmt/jsonshape"
)

// requestBody describes the body of some routes for the OpenAPI document. The tests send each example to a node.
type requestBody struct {
	name    string // of its schema among the components; "" puts the schema into the operation
	routes  []string
	members []input
	closed  bool   // the schema allows no fields besides the members
	example string // as JSON, also for a form
}

// bodyOf returns the description of a route's body, or nil if the route reads none.
func bodyOf(route string) *requestBody {
	route = cmp.Or(previewedRoutes[route], route)
	for i := range requestBodies {
		if slices.Contains(requestBodies[i].routes, route) {
			return &requestBodies[i]
		}
	}
	return nil
}

// describe returns the requestBody of an operation whose route has the given flags.
func (b *requestBody) describe(flags media) object {
	contentType, schema, example := "application/json", schemaNamed(b.name), of(jsonshape.JSONText(b.example))
	switch {
	case flags&blockIn != 0:
		contentType, example = "application/octet-stream", missing
		schema = obj(m("type", str("string")), m("format", str("binary")), m("description", str("A block of a file that amqpd backup has written")))
	case flags&formIn != 0:
		contentType = "application/x-www-form-urlencoded"
	case b.name == "":
		schema = objectSchema(b.members, !b.closed)
	}
	content := obj(m("schema", of(schema)), m("example", example))
	return obj(m("required", boolean(true)), m("content", of(obj(m(contentType, of(content))))))
}

// requestBodies describes the body of every route that reads one.
var requestBodies = slices.Concat(resourceBodies(), messageBodies, definitionBodies, operationBodies)

func resourceBodies() (all []requestBody) {
	for i := range resourceSchemas {
		if r := &resourceSchemas[i]; r.set != nil {
			all = append(all, r.request())
		}
	}
	return all
}

// messageBodies are the bodies of the routes that handle messages.
var messageBodies = []requestBody{
	{
		name: "PublishRequest", routes: []string{"POST /api/exchanges/{vhost}/{exchange}/publish"},
		members: []input{
			{name: "routing_key", kind: "string", doc: "The routing key; for amq.default, the name of a queue", required: true},
			{name: "payload", kind: "string", doc: "The message's body", required: true},
			{name: "payload_encoding", kind: "string", doc: "How payload is written", choices: []string{"string", "base64"}, required: true},
			{name: "properties", kind: "object", doc: "The message's properties; may be empty", members: propertyInputs, open: true, required: true},
		},
		example: `{"routing_key":"orders.new","payload":"hello","payload_encoding":"string",
			"properties":{"delivery_mode":2,"content_type":"text/plain","headers":{"shop":7}}}`,
	},
	{
		routes: []string{"POST /api/exchanges/{vhost}/{exchange}/messages"},
		members: []input{
			{name: "routing_key", kind: "string", doc: "The routing key; for amq.default, the name of a queue"},
			{name: "payload", kind: "string", doc: "The message's body", required: true},
			{name: "payload_encoding", kind: "string", doc: "How payload is written", choices: []string{"string", "base64"}},
			{name: "properties", kind: "object", doc: "The message's properties; a header can name its type", members: propertyInputs},
		},
		example: `{"routing_key":"orders.new","payload":"hello","properties":{"headers":{"shop":{"int32":7}}}}`,
	},
	{
		name: "GetMessagesRequest", routes: []string{"POST /api/queues/{vhost}/{queue}/get"},
		members: []input{
			{name: "count", kind: "integer", doc: "The maximum number of messages", required: true},
			{
				name: "ackmode", kind: "string", doc: "With requeue_true the messages stay in the queue; with requeue_false they are removed", required: true,
				choices: []string{"ack_requeue_true", "reject_requeue_true", "ack_requeue_false", "reject_requeue_false"},
			},
			{name: "encoding", kind: "string", doc: "The encoding of bodies; auto is text where possible", choices: []string{"auto", "base64"}, required: true},
			{name: "truncate", kind: "integer", doc: "Maximum bytes of each body; default: all"},
		},
		example: `{"count":10,"ackmode":"ack_requeue_true","encoding":"auto","truncate":50000}`,
	},
	{
		routes: []string{"POST /api/queues/{vhost}/{queue}/transfers"}, members: transferInputs, closed: true,
		example: `{"action":"move","destination":{"queue":"archive"},"filter":{"older_than":3600},"rate":100,"limit":1000}`,
	},
	{
		routes: []string{"POST /api/queues/{vhost}/{queue}/messages"}, members: messageActionInputs, closed: true,
		example: `{"action":"delete","positions":["7"]}`,
	},
	{
		name: "OffsetRequest", routes: []string{"PUT /api/stream/{vhost}/{queue}/offsets/{name}"},
		members: []input{
			{name: "offset", doc: "Where the group continues", variants: []input{
				{kind: "integer", doc: "An offset"},
				{kind: "string", doc: "The start or the end of the stream", choices: []string{"first", "next"}},
			}},
			{name: "timestamp", kind: "integer", doc: "Instead of offset: a time in Unix milliseconds"},
		},
		example: `{"offset":"first"}`,
	},
	{routes: []string{ // blocks of a backup, which are not JSON
		"POST /api/restore/queues/{vhost}/{queue}", "POST /api/restore/exchanges/{vhost}/{exchange}", "POST /api/restore/retained/{vhost}",
		"POST /api/restore/wills/{vhost}", "POST /api/restore/sessions/{vhost}",
	}},
}

// propertyInputs describes propertyFields.
var propertyInputs = []input{
	{name: "content_type", kind: "string", doc: "The MIME type of the body"},
	{name: "content_encoding", kind: "string", doc: "The encoding of the body, such as gzip"},
	{name: "headers", kind: "object", doc: "Headers, by name"},
	{name: "delivery_mode", kind: "integer", doc: "2 for a persistent message, 1 for a transient one"},
	{name: "priority", kind: "integer", doc: "From 0 to 255"},
	{name: "correlation_id", kind: "string", doc: "Relates a reply to its request"},
	{name: "reply_to", kind: "string", doc: "The queue for replies"},
	{name: "expiration", kind: "string", doc: "The time to live, in milliseconds"},
	{name: "message_id", kind: "string", doc: "The application's ID of the message"},
	{name: "timestamp", kind: "integer", doc: "A time in Unix seconds"},
	{name: "type", kind: "string", doc: "The application's type of the message"},
	{name: "user_id", kind: "string", doc: "The user who publishes"},
	{name: "app_id", kind: "string", doc: "The application that publishes"},
	{name: "cluster_id", kind: "string", doc: "Not used by the broker"},
}

// operationBodies are the bodies of the routes that operate nodes, queues and the cluster.
var operationBodies = []requestBody{
	{
		name: "LoginRequest", routes: []string{"POST /api/login"},
		members: []input{
			{name: "username", kind: "string", doc: "The user", required: true},
			{name: "password", kind: "string", doc: "The user's password", required: true},
		},
		example: `{"username":"guest","password":"guest"}`,
	},
	{
		name: "SettingRequest", routes: []string{"PUT /api/settings/{name}"},
		members: []input{{name: "value", doc: "As in the settings file: a string, a number, a boolean or a list of these", required: true}},
		example: `{"value":"2GiB"}`,
	},
	{routes: []string{"PUT /api/standbys/{id}"}, members: standbyInputs, example: `{"name":"dr1"}`},
	{
		name: "TopologyRequest", routes: []string{"POST /api/topology/plan", "PUT /api/topology/ownership"}, members: topologyInputs,
		example: `{"name":"shop","vhost":"/","objects":[{"section":"queues","fields":{"vhost":"/","name":"invoices"}}]}`,
	},
	{
		routes: []string{"POST /api/topology/batch"}, members: batchInputs,
		example: `{"requests":[{"method":"PUT","path":"/api/queues/%2F/invoices","body":{"durable":true}}]}`,
	},
	{routes: []string{"POST /api/bin/{id}/undo", "POST /api/bin/{id}/preview"}, members: undoInputs, closed: true, example: `{"to":"orders.check","vhost":"/"}`},
	{routes: []string{"POST /api/bin/forget/{vhost}", "DELETE /api/bin/{id}"}, members: []input{conditionsInput}, closed: true, example: `{"filter":{"header":["customer=7"]}}`},
	{routes: []string{"PUT /api/health/mutes/{id}"}, members: muteInputs, closed: true, example: `{"seconds":3600,"reason":"planned import"}`},
	{
		name: "NodeActionRequest", routes: []string{"POST /api/nodes/{node}/actions"},
		members: []input{
			{name: "action", kind: "string", doc: "What to do; leave and depart need a cluster", choices: []string{"drain", "revive", "leave", "depart"}, required: true},
			{name: "move_queues", kind: "boolean", doc: "With drain: also move the queues that have no replicas"},
		},
		example: `{"action":"drain"}`,
	},
	{
		name: "QueueActionRequest", routes: []string{"POST /api/queues/{vhost}/{queue}/actions"},
		members: []input{
			{name: "action", kind: "string", doc: "What to do", choices: []string{"sync", "cancel_sync", "lead", "force_lead"}, required: true},
			{name: "node", kind: "string", doc: "The new leader, which lead and force_lead need"},
		},
		example: `{"action":"sync"}`,
	},
	{
		name:    "AddReplicaRequest",
		routes:  []string{"POST /api/queues/quorum/{vhost}/{queue}/replicas/add", "POST /api/stream/{vhost}/{queue}/replicas/add"},
		members: []input{{name: "node", kind: "string", doc: "The node that gets a replica", required: true}},
		example: `{"node":"amqpd@n1"}`,
	},
	{
		name:    "DeleteReplicaRequest",
		routes:  []string{"DELETE /api/queues/quorum/{vhost}/{queue}/replicas/delete", "DELETE /api/stream/{vhost}/{queue}/replicas/delete"},
		members: []input{{name: "node", kind: "string", doc: "The node that loses its replica", required: true}},
		example: `{"node":"amqpd@n2"}`,
	},
	{
		name: "GrowRequest", routes: []string{"POST /api/queues/quorum/replicas/on/{node}/grow"},
		members: []input{
			{name: "vhost_pattern", kind: "string", doc: "A regular expression that the virtual host must match", required: true},
			{name: "queue_pattern", kind: "string", doc: "A regular expression that the queue's name must match", required: true},
			{name: "strategy", kind: "string", doc: "All matching queues, or those with an even number of replicas", choices: []string{"all", "even"}, required: true},
		},
		example: `{"vhost_pattern":".*","queue_pattern":"^orders","strategy":"all"}`,
	},
	{
		name: "EndRestoreRequest", routes: []string{"POST /api/restore/end"},
		members: []input{{name: "links", kind: "array", doc: "The parameters whose links are paused or resumed", open: true, members: []input{
			{name: "vhost", kind: "string", doc: "The parameter's virtual host"},
			{name: "component", kind: "string", doc: "The parameter's component"},
			{name: "name", kind: "string", doc: "The parameter's name"},
			{name: "paused", kind: "boolean", doc: "Whether the links stay paused"},
		}},
			{name: "restore", kind: "string", doc: "The restore whose holds end"},
			{name: "keep_links", kind: "boolean", doc: "Whether the pause of the links stays as it is"},
			{name: "move", kind: "object", doc: "The record of a promotion. The cluster stores it, and reopens"},
			{name: "definitions", kind: "object", doc: "Definitions to import last"},
		},
		example: `{"links":[{"vhost":"/","component":"shovel","name":"to-archive","paused":true}]}`,
	},
	{
		name: "IncrementRequest", routes: []string{"POST /api/backup/increment"},
		members: []input{{name: "budget", kind: "integer", doc: "The bytes of messages that each node may send. The other fields say what the standby holds"}},
		example: `{"budget":67108864}`,
	},
	// The fields of this body are the names of the positions in a backup, so the schema allows any.
	{
		name: "BeginRestoreRequest", routes: []string{"POST /api/restore/begin"},
		members: []input{
			{name: "holds", kind: "array", doc: "The virtual hosts and queues to keep clients out of", open: true, members: []input{
				{name: "vhost", kind: "string", doc: "The virtual host"},
				{name: "queue", kind: "string", doc: "A queue, if not the whole virtual host is held"},
				{name: "restore", kind: "string", doc: "A name for the restore"},
			}},
			{name: "forget", kind: "array", doc: "The sources whose blocks are to be stored again"},
			{name: "keep_links", kind: "boolean", doc: "Whether the links go on running"},
		},
		example: `{"holds":[{"vhost":"none","queue":"q","restore":"r"}],"forget":["s"],"keep_links":true}`,
	},
	{
		name: "RestoreRecordsRequest", routes: []string{"POST /api/restore/records"},
		members: []input{{name: "records", kind: "array", doc: "The items of an archive's section amqpd_records", open: true, members: []input{
			{name: "vhost", kind: "string", doc: "The record's virtual host"},
		}}},
		example: `{"records":[{"vhost":"/"}]}`,
	},
	{name: "RestorePositionsRequest", routes: []string{"POST /api/restore/positions"}, example: `{}`},
}

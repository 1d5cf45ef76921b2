// Package mgmt is a node's HTTP server. It implements RabbitMQ's management API and
// serves the web console.
//
// Files named http_* are the machinery that every request passes through, and files named
// live_* implement live updates. Each of the others holds one resource.
//
// Terms:
//
//	route     one method of one path, with its access level, handler and description.
//	          routes.go lists them all.
//	call      the state of one request: the caller, path variables, query, body, and a
//	          snapshot of the definitions.
//	shape     a resource's JSON keys and how to compute each; see package jsonshape.
//	apiError  an error response: status, error and reason.
//	input     a query parameter or body field, as the OpenAPI document describes it.
//	stream    one client of GET /api/events.
//	topic     the response to one GET by one user, kept so that streams can send patches.
//
// A request:
//
//	socket ─► Server.ServeHTTP ─► tree.find ─► method, OPTIONS, HEAD     http_dispatch.go
//	                                │
//	                              login, tags, virtual host              http_login.go
//	                                │
//	                              Accept, Content-Type                   http_negotiate.go
//	                                │
//	                              If-Match, max-messages                 conditions.go
//	                                │
//	                              handler(call)                          one file per resource
//	                                ├─ body, query                       http_body.go, http_call.go
//	                                ├─ Broker.Apply(command)             changes definitions
//	                                ├─ item, paged, noContent            http_reply.go, http_list.go
//	                                └─ error ─► call.writeError          http_error.go
//
// Live updates:
//
//	a new sample, or Broker.Watch ─► hub starts the next generation      live_hub.go
//	                                  │ wakes
//	                                liveStream.run                       live_stream.go
//	                                  ├─ liveTopic.refresh reruns the    live_topic.go
//	                                  │  handler and computes a patch
//	                                  └─ sends the patches that the client lacks
//
// Rates and charts come from package timeseries, and the data of other nodes from package
// nodes.
//
// # How to add a resource
//
// Add a file with the resource's shape and handlers, and rows in routes.go. A handler is a
// func(*call) error. It responds through a method of call (item, created, noContent) or
// through items or paged. Or it returns an error: an *apiError, or an error of package
// amqp, meta or policy, which http_error.go converts to RabbitMQ's status and text.
//
// # Rules
//
// The path is matched as it was sent and each segment is decoded once, so "%2F" is part of
// a name and never a separator. User tags are checked in one place, based on the route.
// Responses are streamed through one buffer; a list is never held in memory as text.
// Responses follow RabbitMQ 3.10 as described in docs/rabbitmq/management-api.md, which is
// cited by section. Where RabbitMQ answers bad input with 500, this package answers 400.
//
// The package holds no queue's lock, keeps no messages and knows nothing about the store.
// It sees only the views that package broker provides.
package mgmt

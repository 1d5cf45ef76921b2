// Package auth authenticates clients and checks their permissions. It knows nothing of
// connections: it takes a SASL response, an address or a resource name, and returns a user or a
// refusal.
//
//	start-ok response ──► mechanism ──► Credentials ──► Login ──► User
//	                      (sasl.go)                      │
//	                                    verified logins, throttle, loopback
//
//	operation ──► connection's Cache ──► Authorize ──► Permission's regex
//
// A hashing scheme defines how passwords are stored. RabbitMQ's schemes are supported under their
// own names, so that users can migrate with their passwords. A mechanism defines how credentials
// are sent (SASL). A permission holds three regular expressions for one user and virtual host, and
// a topic permission further restricts routing keys. A refusal reports a missing permission with
// RabbitMQ's text.
//
// Compiled patterns are shared by all connections (pattern.go). That includes those with {client_id} or {username},
// so a device costs no memory beyond the decisions in its [Cache].
//
// The package is driven by three tables: [Hashings], [Mechanisms] and the tags in tags.go. The
// handler of each AMQP method decides which permissions it needs (amqp-behaviour §8) and calls
// [Authorizer.Authorize] through the connection's [Cache].
//
// The cluster's own users and permissions come from a [Directory]. Others come from a [Backend], which
// the packages below this one implement. A [Chain] says in which order they are tried, and such a login
// has an [Outside] that answers for its rights. A [Review] asks again for rights that are in lasting use.
// The package persists nothing and closes no connections.
package auth

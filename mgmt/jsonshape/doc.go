// Package jsonshape writes the JSON responses of the management API.
//
// A [Value] is one typed JSON value, usually built without allocating. An [Of] is a table
// of a resource's keys and of the functions that compute them. One table serves the full
// response, the columns parameter ([Columns]) and sorting ([Compare]), and only the
// requested keys are computed. An [Encoder] streams values through a single buffer.
//
// The package follows RabbitMQ's quirks, which are cited by their section in
// docs/rabbitmq/management-api.md. It knows nothing about HTTP.
package jsonshape

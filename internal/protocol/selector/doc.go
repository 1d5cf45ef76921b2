// Package selector decides whether a message passes a consumer's or a binding's filters.
//
// Four languages are parsed into one tree of nodes, whose evaluation does not allocate:
//
//	JMS selectors, and the SQL filters of AMQP 1.0    lex.go, parse.go
//	the property filters of AMQP 1.0                  maps.go
//	the Erlang terms of RabbitMQ's JMS client         erlang.go
//
// Logic has three values, as in SQL. A missing property is unknown, and a message passes only if the result is true.
//
// A Set tests a message for many selectors at once, with an index of their comparisons for equality.
package selector

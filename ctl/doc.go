// Package ctl is the commands of RabbitMQ's tools, for a node of amqpd: rabbitmqctl,
// rabbitmq-diagnostics, rabbitmq-plugins, rabbitmq-queues and rabbitmq-upgrade, with the same arguments,
// output and exit codes.
//
// Words:
//
//	tool      a name that the binary answers to; it has some of the commands
//	command   a row of the table in commands.go, with the function that does it
//	call      one command on its way: its arguments and flags, and the node
//	banner    the line that says what is about to happen; a quiet call has none
//	failure   an error with the exit code that RabbitMQ's tools have for it
//	order     what concerns the process and not its broker: stop, stop_app, reset
//
// The picture:
//
//	Run ─► parse (options.go) ─► command.run ─► node.go ─► management API of the node
//	                                 │                      over the socket in its data
//	                                 │                      directory, the cluster's port
//	                                 ▼                      (cookie.go), or --url
//	                             rows, text ─► format.go ─► standard output
//
// A command knows RabbitMQ's words and asks the management API for the rest; nothing about
// a broker is decided here. test/commands compares every command with RabbitMQ's own.
package ctl

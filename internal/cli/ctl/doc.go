// Package ctl implements RabbitMQ's command line tools for amqpd: rabbitmqctl, rabbitmq-diagnostics,
// rabbitmq-plugins, rabbitmq-queues, rabbitmq-streams and rabbitmq-upgrade, with the same arguments,
// output and exit codes.
//
// Terms:
//
//	tool      one of these program names; each offers a subset of the commands
//	command   a row of the table in commands.go, with the function that implements it
//	call      one run of a command: its arguments, flags and node
//	banner    the line that announces what a command will do; --quiet omits it
//	failure   an error with the exit code that RabbitMQ's tools use for it
//	order     a request to the node's process, not its broker: stop, stop_app, reset
//
// The flow of a command:
//
//	Run ─► parse (options.go) ─► command.run ─► node.go ─► the node's management API,
//	                                 │                      over the socket in its data
//	                                 │                      directory, the cluster port
//	                                 ▼                      or --url (internal/api/nodeclient)
//	                             rows, text ─► format.go ─► standard output
//
// Commands only translate between RabbitMQ's interface and the management API; no broker logic lives
// here. test/compat/cli compares every command with RabbitMQ's own.
package ctl

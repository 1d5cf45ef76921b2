// Package control serves the command line tools. It outlives the broker, so that a command can start that again.
// An order is a command's request to the node itself, such as stop_app. A tunnel carries the AMQP connection of
// amqpd publish or amqpd consume. All other requests go to the management API.
package control

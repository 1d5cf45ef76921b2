// Package config starts a node with the files and variables of typical RabbitMQ servers and
// containers, and checks the result through the management API.
//
// SETUPS_SERVER=/usr/lib/rabbitmq/bin/rabbitmq-server runs the same tests against RabbitMQ. Version
// 3.10.8 passes.
package config

// Package rabbitenv looks up RabbitMQ's variables, such as RABBITMQ_MNESIA_BASE. As in RabbitMQ, a variable comes from the
// environment, or else from the shell script rabbitmq-env.conf. The server and all tools use this package, so that a command
// looks for a node where the same variables have put it.
package rabbitenv

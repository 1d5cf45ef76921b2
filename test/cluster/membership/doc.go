// Package membership tests clusters of amqpd processes: how a cluster forms, which nodes may join, and
// how restarts and failures affect clients.
package membership

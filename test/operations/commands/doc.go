// Package commands runs amqpd's everyday commands as processes, and kills them and their nodes at random moments.
// A ledger accounts for every message.
package commands

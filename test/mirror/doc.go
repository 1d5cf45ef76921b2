// Package mirror tests replicated queues against node failures. It runs real processes under load and
// tracks every message in a ledger. Nodes are killed, stopped and frozen, their disks are wiped and
// filled, their links are cut, and nodes join and leave.
//
// Environment variables:
//
//	MIRROR_FAULTS    minimum number of failures
//	MIRROR_MESSAGES  minimum number of confirmed messages
//	MIRROR_SEED      seed for the choice of failures
//	MIRROR_ONLY      inject only the failure of this name
//	MIRROR_POLICY    definition of the queues' policy
//	MIRROR_BROKER    "rabbitmq" runs RabbitMQ instead, and only counts its violations
package mirror

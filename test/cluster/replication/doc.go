// Package replication tests replicated queues and streams against node failures. It runs real processes under load and
// tracks every message in a ledger. Nodes are killed, stopped and frozen, their disks are wiped and
// filled, their links are cut, and nodes join and leave. Disks and links get slow, nodes pause, and
// firewalls refuse. Bystanders measure how long the clients of the healthy nodes stall meanwhile.
//
// Environment variables:
//
//	MIRROR_FAULTS    minimum number of failures
//	MIRROR_MESSAGES  minimum number of confirmed messages
//	MIRROR_ORDERS    minimum number of acknowledged messages from the publishers that repeat
//	MIRROR_RATE      messages per second of each publisher; 0 is as fast as it can
//	TEST_SEED        seed for the choice of failures
//	MIRROR_ONLY      inject only the failures of these names, separated by "|"
//	MIRROR_STALL_MS  fail if a client that uses only healthy nodes stalls for this long
//	MIRROR_POLICY    definition of the queues' policy
//	MIRROR_BROKER    "rabbitmq" runs RabbitMQ's quorum queues instead, and only counts their violations
//	RABBIT4          where RabbitMQ 4 is installed; by default ~/.cache/rabbitmq-4
package replication

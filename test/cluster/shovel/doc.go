// Package shovel tests shovels on real nodes: what they do to messages, who may set them, and ledgers through faults.
//
// LINK_FAULTS sets how often each fault hits each ledger; `make link-faults` runs many, and as root also partitions.
// `make link-rabbitmq` puts a RabbitMQ at the far end, and `make link-rates` compares CPU time with it.
package shovel

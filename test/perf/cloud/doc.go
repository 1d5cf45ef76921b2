// Package cloud measures brokers on a disk like a rented volume: 3,000 operations and 125 MB a second, each
// operation of at most 256 KiB and with 1 ms of latency. `make cloud` compares amqpd with RabbitMQ, and
// `make cloud-backlog` drains a large cold backlog. `make cloud-quota` floods the disk under a quota.
// Without their variables the tests skip.
//
// The disk is ext4 on a loop device, whose file the test serves over FUSE. That needs Linux and root.
//
//	CLOUD_DIR      a directory on a real volume, to use instead. Nothing else should use that volume
//	CLOUD_PERCENT  scales the sizes and times of `make cloud`; default 100
//	CLOUD_ONLY     a pattern that selects its rows
package cloud

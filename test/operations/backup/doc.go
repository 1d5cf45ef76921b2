// Package backup runs amqpd backup and amqpd restore against real nodes: damaged archives, targets that
// are not empty, alarms, and nodes that are down or die on the way. TestBackup in test/storage/backlog has the
// ledger of a long queue under load.
//
// TestReplace_KilledAndRepeated runs RESTORE_SEEDS seeds, by default 3, from TEST_SEED on.
package backup

// Package backup implements amqpd backup. It downloads the archive that a node writes (internal/broker/backup), verifies
// it on the way, and stores it in a file (backup.go), or in a directory whose archives it rotates on a schedule.
package backup

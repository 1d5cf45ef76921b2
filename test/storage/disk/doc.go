// Package disk runs amqpd on disks that are full, read-only or have damaged files.
//
// The tests mount small, real file systems: for example ext4 in a file, or tmpfs. They are skipped if
// mounting is not permitted.
//
//	publisher ──> amqpd ──> message store ──> 64 MB ext4
//	                │                         └ a filler file takes the remaining space
//	                └─> consumer: receives every confirmed message once
//
// HISTORY_FILES sets the number of damaged history files to start a node on.
package disk

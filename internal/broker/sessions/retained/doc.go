// Package retained is a node's replica of the retained messages, session states and delayed wills.
//
// They are one Table that every node but a witness has. The last write wins, so it needs no majority;
// package lww explains how the replicas agree. It has no goroutine, connection or record until it is
// first used on some node.
//
//	client.go, view.go, backup.go   what protocols, operators and backups do with it
//	sender.go, catchup.go           the connections between nodes, and reads that wait for them
//	revive.go                       the undo of a deleted virtual host
//	will.go                         publishing delayed wills
//	log.go, value.go                how entries are stored
//	record.go                       what the cluster knows about this replica
package retained

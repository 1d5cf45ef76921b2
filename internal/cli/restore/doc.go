// Package restore loads an archive into a running node or cluster. That is the work of amqpd restore, and also of a promotion,
// a switchover and a recovery, whose archive is a point of a standby. Three rules hold for all of them.
//
// Whole. Whatever can be known beforehand is checked before the first change. The target then holds what is being restored
// (meta.Hold), which keeps clients out, and lets go only when it has stored every block.
//
// Once. The target records how much of each source it has stored (meta.Load), so a block counts once however often it is sent.
// The command itself keeps no state. If it is repeated, it continues, or finds that its work is done.
//
// The right place. Only the node's own answer counts. After any other, such as a proxy's, the request is sent again.
//
//	restore.go      the options, and the reading of the archive
//	scope.go        the part of the archive that --vhost or --queue chooses
//	progress.go     what the target has recorded of this and other restores
//	plan.go         what will change
//	consent.go      the question before a purge
//	check.go        what would stop the restore halfway
//	steps.go        the changes, from the hold to its end
//	definitions.go  the import of definitions, in requests of a limited size
//	load.go         the loading of messages
//	identity.go     whose archive it is, and what the target keeps of its own identity
//	empty.go        --replace, with rebind.go for the bindings of what it deletes
//	queues.go       the restore of single queues
//	links.go        shovels and federation links
//	retired.go      queues that hold only the dead letters of a deleted queue
package restore

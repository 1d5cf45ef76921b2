// Package restore implements amqpd restore, which loads an archive into a running node or cluster. It reads the archive
// once to verify it, and changes nothing until all checks have passed:
//
//	restore.go  the steps, and the loading of messages
//	scope.go    the part of the archive that --vhost or --queue chooses
//	plan.go     what will change, and the question before a purge
//	check.go    what would stop the restore halfway
//	empty.go    --replace
//	queues.go   the restore of single queues
//	links.go    the pause of shovels and federation links
//	retired.go  queues that hold only the dead letters of a deleted queue
package restore

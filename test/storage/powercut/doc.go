// Package powercut simulates repeated power cuts of a complete broker, and compares what survives with
// what the broker promised its clients. The broker runs inside the test on an in-memory disk that
// tracks what was synced. Unlike after a kill (package crash), unsynced data may be partly or
// completely lost.
//
//	workers ──AMQP──> broker ──> store ──> hook before each write operation ──> disk
//	   │                                     │ at random operations
//	   v                                     v
//	ledger, with the time of each event    images: none, all or random sectors of the unsynced data,
//	   │                                     │ or a failed sync, a restart, and then the power cut
//	   │                                     │ a broker opens each image
//	   └──────────────── compare ────────────┘ and every queue is drained
//
// One image becomes the disk of the broker's next run, and images are taken during that recovery too.
//
// An image must reflect every reply sent before it was taken, and no request sent after it was
// complete:
//
//	confirmed               in its queue or dead-letter target, until a client asks to remove it
//	acknowledged            may come back, unless a later request on that channel was confirmed
//	not removed             no gaps: a message is present if the same publisher's later one is in that queue
//	order                   kept per publisher and priority
//	delivered               comes back with the redelivered flag
//	transaction             complete if committed, atomic if in doubt, absent if no commit was sent
//	dead-lettered           in its source queue or in all target queues
//	declared, bound, set    survives, as do deletes, unbinds and purges; either state if in doubt
//	                        (also for a client whose change another client had already made)
//	key, decision           holds once it is confirmed or its message is delivered
//	delayed, prepared       not delivered early, nor without a commit
//	conditional deletes     never remove a confirmed message
//
// Streams have a load and an audit of their own, in streams_test.go, and so have removals with their undo, in bin_test.go.
//
// TEST_SEED repeats a run's random decisions, but not the timing of its goroutines.
// POWERCUT_ROUNDS sets the number of disks to test.
package powercut

// Package crash repeatedly kills amqpd under load, restarts it on the same data, and compares the
// recovered messages with a ledger of what the broker promised its clients.
//
//	workers ──load──> amqpd <── SIGKILL at a random moment (or SIGTERM)
//	   │                │ restart on the same data
//	   v                v
//	ledger <──compare── audit: drains every queue
//
// The guarantees for persistent messages in durable queues are:
//
//	confirmed            present until it is acknowledged
//	not acknowledged     each publisher's order is kept per priority, with no gaps
//	delivered before     comes back with the redelivered flag
//	acknowledged         may come back after a crash, but not after a clean stop,
//	                     and not after an audit has found it missing
//	transaction          complete if committed, atomic if in doubt, absent if never
//	                     committed. A message moved by an acknowledgement and a
//	                     publish in one transaction is in exactly one queue
//	declared, deleted    the change survives; messages of a deleted queue never
//	                     appear in a new queue of the same name
//	expired, delayed     in its source or its destination, over any number of hops;
//	                     a crash in between may leave it in both, never in neither.
//	                     A clean stop adds no duplicate
//
// The bin is on throughout, and bin_test.go kills a node during removals and their undo.
//
// No other messages may appear, and every body must be intact. Each restart picks a random sync mode,
// because a process crash must lose nothing in any mode.
//
// A run prints its seed. TEST_SEED repeats its random decisions, but not the timing of the processes.
// CRASH_ROUNDS sets the number of crashes.
package crash

// Package transport carries parts from queue leaders to their mirrors on other nodes, and the
// acknowledgements back. Package mirror implements the protocol rules; this package adds the
// connections, goroutines and stores.
//
//	Effects.Wake ─► Sender.Wake ─► Leader.Part ─► Batch ═══► Copy.Take ─► log ─► disk
//	Leader.Join, Synced ◄────────────────── Sender ◄═══ Want, Synced ◄── Receiver ◄──┘
//
// A node has one connection to each node that leads a queue it mirrors. A batch is about 1 MiB, plus one
// message, plus up to 1 MiB of entries of other queues that share its messages. A message of 4 MiB or
// more goes ahead of its batch in pieces (large.go). The records of streams travel in the same batches
// (streams.go).
// Batches flow as fast as the mirror's disk accepts them (Store.Throttle), and the connection applies
// back pressure to the leader's node. Neither end keeps a buffer of more than 4 MiB after the batch that
// needed it.
package transport

// Package gather decides when a connection's reader pauses, so that a flood of small writes is read in batches.
//
// Many clients write each message and acknowledgement by itself, and waking up for them takes more CPU time than all the
// work on them. But a client may be waiting for a confirm or a delivery, which the broker cannot see. So its input gathers
// only on trial: for as long as its rate holds.
package gather

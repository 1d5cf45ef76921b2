// Package handling reads from a message's headers how a queue is to handle it, and marks the headers that have
// done their work. It also adds those of interceptors.
//
// A queue's leader reads a message's delay, group, key and role from its headers, once, on arrival.
// Package queue gets numbers and hashes, which go into the log and to the replicas. So the hashes are part
// of the storage format and must never change.
package handling

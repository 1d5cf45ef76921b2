// Package quota limits the memory of state that clients create.
//
// Such state ends in many ways: by request, by expiry, with its connection, on another node. So nothing is returned
// to a [Pool]. It adds up what it admits, and replaces that sum by a measurement from time to time, which cannot drift.
//
// The last quarter of a pool is kept for clients that have asked for little. So a client with a leak is refused
// while all others go on.
package quota

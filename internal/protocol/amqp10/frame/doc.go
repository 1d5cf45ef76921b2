// Package frame reads and writes the frames of AMQP 1.0, for the broker's side and for clients. It has no state.
//
// A performative is a struct with a method Read, which takes the [Fields] of a parsed [Frame], and a method Append, which
// appends a whole frame. Slices point into the input. Transfer, Disposition and Flow do not allocate.
package frame

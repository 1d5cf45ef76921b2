// Package confirm decides when the outcome of a publish may be sent, and in which order.
//
// A publish waits for a position in this node's log, and for the Acks of each other node or set of replicas that it went
// to. A Channel lists its publishes as runs with the same outcome, so most confirms cover many messages.
package confirm

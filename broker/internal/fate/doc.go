// Package fate keeps account of the messages that reach no consumer: those that a queue discards, and those that an
// exchange cannot route. Those are among the counters of each Exchange.
package fate

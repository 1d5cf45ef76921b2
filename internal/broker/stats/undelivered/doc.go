// Package undelivered keeps account of the messages that reach no consumer: those that a queue discards, those that an
// exchange cannot route, and those that the broker drops for any other Cause.
package undelivered

// Package seqrange works with lists of ranges of sequence numbers or delivery tags.
package seqrange

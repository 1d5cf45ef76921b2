// Package seqrange edits lists of ranges of sequence numbers or delivery tags. A range includes both of its ends.
package seqrange

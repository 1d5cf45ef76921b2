// Package age knows how long messages have waited, without a time for each message.
//
// Sequence numbers grow in order of arrival, so a few spans of numbers with their times describe a backlog of any
// length (timeline.go). A [Book] has such a timeline for each non-empty replica on the node. It saves those of
// backlogs for the next start, and corrects a follower's from its leader's (round.go). [Lags] is the history of the
// consumer groups of streams, whose chunks have times of their own.
//
// All times are Unix milliseconds. Everything here may be lost: ages are then too low, and no message is affected.
package age

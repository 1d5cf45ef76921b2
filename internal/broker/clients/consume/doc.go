// Package consume interprets what consumers ask for: the arguments of basic.consume, and edits of the messages that
// they return. A Line orders the consumers that share a prefetch limit.
package consume

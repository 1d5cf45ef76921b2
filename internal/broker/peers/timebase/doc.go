// Package timebase makes the steady clock of a starting node continue the one that its deadlines were computed with.
//
// Deadlines are stored and replicated as steady times. If a process began at the wall clock's time, each difference
// between two of those clocks would count as time that has passed, and messages would expire early. So a start sets the
// clock twice, before any queue runs:
//
//  1. [Open] continues the clock of the previous process, from a record in the data directory. A node without stored
//     times has nothing to continue, and keeps the wall clock's time.
//  2. [Keeper.Join] adopts the clock of the other nodes.
//
// In doubt both choose the earlier time, because that only makes messages wait or live longer. The record is no part of
// the directory's format: a release that does not know it starts at the wall clock's time.
package timebase

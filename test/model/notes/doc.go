// Package notes is a model of keys, decisions and groups through changes of leader (docs/internals/replication.md
// section 15). It takes from the model of replication that leaders follow one another, and that a new one starts
// from the disk of an in-sync node.
//
// The model of keys has one key. Clients publish, commit and roll back in any order, and repeat what they
// like. Each disk, the leader's own too, is fed from the leader's memory one entry at a time, so a change of
// leader finds every state that a crash can leave. The invariants are:
//
//   - A confirmed key, message or decision holds on every in-sync disk until the key expires.
//   - A message whose rollback was confirmed is never delivered, before or after.
//   - Of the messages with one key, only one is delivered.
//
// groups.go has the model of groups, and letters.go the model of dead letters.
package notes

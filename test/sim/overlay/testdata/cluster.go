package cluster

// SimKeptEntries is about the number of Raft entries between two snapshots.
var SimKeptEntries int64

// Package compare compares the replicas of a queue or stream by content, while clients use them. It changes nothing.
//
// Any node can run a comparison. It asks the leader and one replica for a page of checksums at a time (page.go), so
// its memory does not grow with the queue. A number is a queue's sequence number or the position of a stream's record.
//
// Two contents under one number of one epoch are always a difference. A number that only one side has may just be on
// its way, so it counts only after these steps (pair.go):
//
//  1. Read the leader's page.
//  2. Wait until the replica has acknowledged all that the leader has done so far.
//  3. Read the replica's page. It must have nothing that the leader lacked in step 1.
//  4. Read the leader's page again. The replica must have had all that is still there.
//
// A replica that is out of sync fails step 2. It can therefore be found to differ, but never to be equal.
package compare

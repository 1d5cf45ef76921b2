// Package sessionexpiry removes what the sessions of offline clients leave behind.
//
// A session that ends while its client is offline has no connection to clean up after it. Its own queues
// expire by x-expires. The reaper removes the rest: its memberships in shared queues, shared queues
// without members, and queues that cannot expire because their node is down.
//
// It counts time from its own observations. So a restart or a restore can delay a removal, but not hasten it.
package sessionexpiry

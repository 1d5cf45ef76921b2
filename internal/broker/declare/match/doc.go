// Package match finds the policies of queues and exchanges.
//
// Matching a policy pattern can take milliseconds, so it is done outside shared locks: before a
// declare is proposed, and after a change of policies is committed. Each queue caches its last match.
package match

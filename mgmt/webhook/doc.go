// Package webhook tells a receiver when findings begin and end.
//
// It keeps no queue of events. The cluster stores a record of each event that the receiver knows, and a round sends
// the difference between those records and the current findings. So memory does not grow while the receiver is down, and
// any node can continue where another has stopped.
//
//	Host.State ─► observe ─► due ─► post ─► Host.Store
//
// One cause is one event. The findings of one problem, such as a queue that has lost its consumers and is now full, are
// announced by the most urgent of them. Many problems of one kind that begin together are announced as a group. A record
// lists its problems, so a later one of the same kind is a new event.
//
// Every node with a webhook observes, and Host.State says which of them sends. A record changes after its request, so a
// sender that dies in between causes a duplicate. A node that cannot store its changes, as without a majority, keeps them
// in memory until it can.
package webhook

package api

// Commands use these phrases to tell apart errors of the HTTP API that have the same status. The API's errors have RabbitMQ's
// shape, which has no field for a cause. Commands and nodes of different releases work together, so the phrases must never change.

// The ends of reasons.
const (
	NotQuorum    = "is not a quorum queue"
	NotStream    = "is not a stream"
	NotClustered = "is not in a cluster"
	NodeRunning  = "is running: stop it first"
)

// NeedsQueuesTrue follows the reason why a node cannot be removed without losing data, and begins the remedy.
const NeedsQueuesTrue = "; queues=true"

// BackupNodeDown is part of the reason why a backup would be incomplete.
const BackupNodeDown = "messages on a node that is down cannot be read"

// Closed is part of the reason why a closed cluster refuses a client or a request, and fails the check is-in-service.
const Closed = "the cluster is closed to clients"

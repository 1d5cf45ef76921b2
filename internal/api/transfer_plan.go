package api

// The broker fills in a TransferPlan by trying a transfer, and the preview of the management API judges and explains the plan.

// TransferPlan is what a transfer would do if it started now.
type TransferPlan struct {
	Moving       int64                    // messages that would leave, or be copied
	Destinations map[string]*TransferLoad // by the name of the queue
	LastPosition uint64                   // of the last message that Moving counts, or 0

	Failing int64  // messages that match, but would stay in the source
	Reason  string // why the first of those would stay
	GivesUp bool   // so many messages in a row would fail that the transfer would end early

	// Unexamined is the number of messages for which the trial had no time. Any of them may go anywhere.
	Unexamined int64
}

// TransferLoad is what one queue would get.
type TransferLoad struct {
	Messages, Bytes int64
	Expiring        int64 // messages with the property expiration
	Lasting         int64 // messages that would never expire in the source

	// DelayedExchange is the name of the exchange, if the queue is the one in which a delayed exchange holds its messages.
	DelayedExchange string
}

// Load returns the load of a queue, and adds the queue to the destinations if it is new.
func (p *TransferPlan) Load(queue string) *TransferLoad {
	if p.Destinations == nil {
		p.Destinations = map[string]*TransferLoad{}
	}
	if p.Destinations[queue] == nil {
		p.Destinations[queue] = &TransferLoad{}
	}
	return p.Destinations[queue]
}

// Add counts one message with a body of the given size.
func (l *TransferLoad) Add(size int64, expiring, lasting bool) {
	l.Messages++
	l.Bytes += size
	if expiring {
		l.Expiring++
	}
	if lasting {
		l.Lasting++
	}
}

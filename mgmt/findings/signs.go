package findings

import (
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker"
	"amqpd/mgmt/nodes"
)

const (
	// A leak needs leakGrowth more idle connections, from leakRises occasions. It ends after leakQuiet without a rise.
	leakGrowth = 100
	leakRises  = 6
	leakQuiet  = 15 * time.Minute
	// A fleet that starts or reconnects through a load balancer looks the same at first, but not for lastingRises.
	// Either kind of leak is a warning only once the count has also doubled.
	lastingRises = 30

	// The channels of one connection belong to one process, so a growing fleet cannot explain more channels. The
	// finding becomes a warning after leakRises rises, and stays a warning until the count has not risen for channelLeakQuiet.
	channelLeakRises = 3
	channelLeakQuiet = 5 * time.Minute

	deletionWarning = 15 * time.Minute
	reconnectTime   = 2 * time.Minute
)

// ofSigns finds the mistakes that give a client no error, and show in no queue.
func ofSigns(all []nodes.Node, now int64) (list []Finding) {
	for i := range all {
		n := &all[i]
		for _, q := range n.Signs.Deleted {
			list = append(list, deletion(&q, n.Name, now))
		}
		for _, idle := range n.Signs.Idle {
			if idle.Count-idle.Base >= leakGrowth && idle.Rises >= leakRises && elapsed(idle.RoseAt, now) < leakQuiet {
				list = append(list, leak(&idle, n.Name, now))
			}
		}
		for _, idle := range n.Signs.IdleChannels {
			if idle.Count-idle.Base >= leakGrowth && idle.Rises >= channelLeakRises && elapsed(idle.RoseAt, now) < leakQuiet {
				list = append(list, channelLeak(&idle, n.Name, now))
			}
		}
	}
	return list
}

func deletion(q *broker.DeletedQueue, node string, now int64) Finding {
	age := elapsed(q.At, now)
	private := api.IsPrivateQueue(q.Name) // such a queue is meant to end with its client
	return Finding{
		Key: Key{Kind: kindDeleted, Vhost: q.Vhost, Name: q.Name, Node: node}, Severity: either(q.Durable && !private && age < deletionWarning, Warning, Info),
		Summary: "The queue was deleted automatically with " + plural(q.Messages, "message") + ", " + duration(age) + " ago",
		Advice: either(q.Cause == "auto_delete",
			"It was auto-delete, and its last consumer left. If its messages should wait for the next one, declare it without auto-delete.",
			"It was unused for its x-expires; publishing is no use. If its messages should wait longer, raise or remove that."),
	}
}

func leak(idle *broker.IdleConnections, node string, now int64) Finding {
	lasting := idle.Rises >= lastingRises && idle.Count >= 2*idle.Base
	return Finding{
		Key: Key{Kind: kindLeak, Vhost: idle.Vhost, User: idle.User, Node: node, detail: idle.Host}, Severity: either(lasting, Warning, Info),
		Summary: "User " + quoted(idle.User) + " from " + idle.Host + " keeps opening connections and leaves them idle: " +
			count(idle.Count) + " on " + node + ", up from " + count(idle.Base) + " in " + duration(elapsed(idle.From, now)),
		Advice: "They neither consume nor publish. Unless a growing fleet shares that address, " +
			"check that the application closes its connections, or reuses one.",
	}
}

func channelLeak(idle *broker.IdleConnections, node string, now int64) Finding {
	lasting := idle.Rises >= leakRises && idle.Count >= 2*idle.Base && elapsed(idle.RoseAt, now) < channelLeakQuiet
	client := describeClient("client", broker.ClientIdentity{User: idle.User, Name: idle.Name, Host: idle.Host})
	return Finding{
		Key: Key{Kind: kindChannelLeak, Vhost: idle.Vhost, User: idle.User, Node: node, detail: idle.Connection}, Severity: either(lasting, Warning, Info),
		Summary: sentence(client) + " keeps opening channels and leaves them idle: " +
			count(idle.Count) + " on one connection, up from " + count(idle.Base) + " in " + duration(elapsed(idle.From, now)),
		Advice:  "Check that the application closes its channels, or reuses one. Each takes memory, and at channel-max the client can open no more.",
		Related: []Fact{{Text: "The connection is " + idle.Connection + ", on " + node + ".", User: idle.User}},
	}
}

// reconnection says if the user of the queue's last consumer connected soon after that had left, and does nothing.
func (q *Queue) reconnection() []Fact {
	for i := range q.Idle {
		idle := &q.Idle[i]
		after := elapsed(q.ConsumerLeft, idle.Newest)
		if idle.Newest >= q.ConsumerLeft && after < reconnectTime && idle.Vhost == q.Vhost && idle.User == q.LastConsumerUser {
			return []Fact{{User: idle.User, Text: "That user connected from " + idle.Host + " " + duration(after) +
				" later, and has no consumer there. Check that the client subscribes again when it reconnects."}}
		}
	}
	return nil
}

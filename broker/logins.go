package broker

import (
	"slices"
	"sync"
)

// LoginCounts holds the number of login attempts with one protocol.
type LoginCounts struct {
	Protocol          string // "amqp091", "http"
	Succeeded, Failed uint64
}

// logins counts login attempts by protocol.
type logins struct {
	mu     sync.Mutex
	counts []LoginCounts // guarded by mu
}

// note counts a login attempt whose result was err.
func (l *logins) note(protocol string, err error) {
	if protocol == "amqp" {
		protocol = "amqp091" // the label in RabbitMQ's metrics
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.counts, func(c LoginCounts) bool { return c.Protocol == protocol })
	if i < 0 {
		i, l.counts = len(l.counts), append(l.counts, LoginCounts{Protocol: protocol})
	}
	if err != nil {
		l.counts[i].Failed++
	} else {
		l.counts[i].Succeeded++
	}
}

// Logins returns the login attempts of each protocol since the node started. AMQP 0-9-1 and HTTP are
// always listed, and come first.
func (b *Broker) Logins() []LoginCounts {
	b.logins.mu.Lock()
	defer b.logins.mu.Unlock()
	return slices.Clone(b.logins.counts)
}

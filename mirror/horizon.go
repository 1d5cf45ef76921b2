package mirror

import "amqpd/queue"

// The horizon: entries with lower numbers may have been delivered. The mirrors know it before the consumers
// get anything, so that the next leader marks what is delivered again. A message that is delivered as it is
// published need not wait for that: the horizon rises in the same step, and goes with each part.

const (
	// horizonStep is how far beyond the head deliveries are announced, and announced again
	// when half of it is used.
	horizonStep = 4096
	// departureStep is the same for entries that go to other queues.
	departureStep = 256
	// horizonPatience is how long consumers wait for a horizon before deliveries go on, marked.
	horizonPatience = 1000
)

// Horizon says that entries before it may have been delivered, for the Copy that goes on
// where this lead ends.
func (l *Leader) Horizon() uint64 { return max(l.horizon, l.core.Delivered()) }

// Get is called when a basic.get has found nothing because the queue is Held.
func (l *Leader) Get(now int64, fx *Effects) { l.raise(now, fx) }

// raise announces deliveries ahead of them, if there is somebody to announce them to.
func (l *Leader) raise(now int64, fx *Effects) {
	head := l.core.Head()
	if l.awaited() == 0 || l.core.Delivered() > l.horizon { // deliveries go on ahead of the horizon
		head = max(head, l.core.Delivered())
	}
	l.ahead(now, head, horizonStep, fx)
}

// ahead announces what leaves the queue up to a number, and a step more.
func (l *Leader) ahead(now int64, number, step uint64, fx *Effects) {
	if len(l.followers)+l.awaited().Len() > 0 && number+step/2 > l.horizon {
		l.announce(now, number+step, fx)
	}
}

// Known says that all copies know that an entry may have left the queue, so that who leads next marks it.
func (l *Leader) Known(seq uint64) bool { return l.awaited() == 0 || l.floor().Horizon > seq }

// waits says that something is not delivered, or does not go to another queue, because of the horizon.
func (l *Leader) waits() bool {
	return l.core.Held() || l.departed > 0 && !l.Known(l.departed-1)
}

// announce tells the mirrors that entries before horizon may be delivered.
func (l *Leader) announce(now int64, horizon uint64, fx *Effects) {
	l.horizon, l.held = horizon, now
	l.changes++
	fx.Horizon = horizon
	l.wake(fx)
}

// Ceiling is where deliveries have to stop now, see queue.SetCeiling.
func (l *Leader) Ceiling() uint64 {
	switch {
	case l.moving != 0:
		return 0
	case l.loose || l.awaited() == 0:
		return queue.NoCeiling
	}
	return l.floor().Horizon
}

// Seen is before which number entries are marked as redelivered now, see queue.SetSeen.
func (l *Leader) Seen() uint64 {
	if l.loose {
		return ^uint64(0)
	}
	return l.took
}

// Apply has the queue deliver what may be delivered now.
func (l *Leader) Apply(now int64, fx *queue.Effects) {
	l.core.SetSeen(l.Seen())
	if ceiling := l.Ceiling(); ceiling != l.core.Ceiling() {
		l.core.SetCeiling(now, ceiling, fx)
	}
	l.hold(now)
}

// hold notes whether deliveries wait for mirrors to know the horizon.
func (l *Leader) hold(now int64) {
	switch {
	case !l.loose && !l.waits() || !l.behind():
		l.held = 0
	case l.held == 0:
		l.held = now
	}
}

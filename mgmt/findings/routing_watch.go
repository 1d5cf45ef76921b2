package findings

import (
	"iter"
	"maps"
	"math"
	"time"

	"amqpd/internal/api"
	"amqpd/internal/broker"
)

const (
	// An exchange has stopped routing if it has routed minRouted messages, and then none of at least minUnroutable over
	// stopSpan. Those must come stopFactor times as fast as its unroutable messages usually do. Otherwise the traffic that
	// has subscribers has only paused, while the events without any go on.
	minRouted     = 10
	minUnroutable = 10
	stopSpan      = 10 * time.Second
	stopFactor    = 5

	usualHalfLife = 10 * time.Minute // after which an unroutable message counts half towards the usual rate
)

// RoutingWatch follows the counters of all exchanges from one check to the next, to find those that used to route messages
// and now route none. It is not safe for concurrent use.
type RoutingWatch struct {
	began, last int64 // the times of its creation and of the latest observation
	round       uint64
	exchanges   map[exchangeName]*routingHistory
}

type exchangeName struct{ vhost, name string }

// routingHistory is what the watch knows of one exchange.
type routingHistory struct {
	round           uint64 // in which it was last seen
	out, unroutable uint64 // its counters then
	stop            routingStop

	// While the exchange was routing, it had usualDrops unroutable messages in usualSeconds. Older ones count less.
	usualDrops, usualSeconds float64
}

// routingStop describes the time since an exchange last routed a message.
type routingStop struct {
	routedAfter, routedAt int64  // the last message was routed between these two observations
	undecided             uint64 // unroutable messages between those observations
	unroutable            uint64 // messages since routedAt
	firstDrop, lastDrop   int64  // the observations that found the first and the last of those
	watchedSince          int64
}

// NewRoutingWatch returns a watch that begins at now, in Unix ms.
func NewRoutingWatch(now int64) *RoutingWatch {
	return &RoutingWatch{began: now, last: now, exchanges: map[exchangeName]*routingHistory{}}
}

// Observe takes the cluster's counters of the exchanges that have been published to.
func (w *RoutingWatch) Observe(now int64, exchanges iter.Seq[*broker.ExchangeSample]) {
	w.round++
	for x := range exchanges {
		name := exchangeName{x.Vhost, x.Name}
		h := w.exchanges[name]
		if h == nil {
			h = new(routingHistory)
			w.exchanges[name] = h
		}
		h.round = w.round
		h.observe(w.last, now, x.Stats[broker.PublishOut], x.Stats[broker.DropUnroutable]+x.Stats[broker.ReturnUnroutable])
	}
	maps.DeleteFunc(w.exchanges, func(_ exchangeName, h *routingHistory) bool { return h.round != w.round })
	w.last = now
}

func (h *routingHistory) observe(previous, now int64, out, unroutable uint64) {
	switch {
	case out < h.out || unroutable < h.unroutable: // the share of a node that has stopped is missing, so the counters say nothing
	case out > h.out:
		seconds := elapsed(h.stop.routedAt, now).Seconds()
		weight := math.Exp2(-seconds / usualHalfLife.Seconds())
		// The unroutable messages since the previous observation may be the first of a stop, so they are not usual yet.
		h.usualDrops = h.usualDrops*weight + float64(h.stop.unroutable+h.stop.undecided)
		h.usualSeconds = h.usualSeconds*weight + seconds
		h.stop = routingStop{routedAfter: previous, routedAt: now, undecided: unroutable - h.unroutable}
	case unroutable > h.unroutable:
		if h.stop.unroutable == 0 {
			h.stop.firstDrop = now
		}
		h.stop.unroutable += unroutable - h.unroutable
		h.stop.lastDrop = now
	}
	h.out, h.unroutable = out, unroutable
}

// stopOf returns nil unless an exchange has stopped routing. w may be nil.
func (w *RoutingWatch) stopOf(vhost, exchange string) *routingStop {
	if w == nil {
		return nil
	}
	h := w.exchanges[exchangeName{vhost, exchange}]
	if h == nil || h.out < minRouted || h.stop.unroutable < minUnroutable {
		return nil
	}
	stop := h.stop
	span := elapsed(stop.firstDrop, stop.lastDrop)
	if span < stopSpan || float64(stop.unroutable)*h.usualSeconds < stopFactor*h.usualDrops*span.Seconds() {
		return nil
	}
	stop.watchedSince = w.began
	return &stop
}

// explains reports whether unroutable messages belong to the stop, and no subscriber that is free to leave is the reason
// for them. s may be nil.
func (s *routingStop) explains(u *broker.Unroutable) bool {
	if s == nil || u.First < s.watchedSince { // nothing is known of how usual the key was before
		return false
	}
	isReply := api.IsPrivateQueue(string(u.Key)) && u.Exchange == ""
	return u.SubscriberLeft < s.routedAfter && !isReply
}

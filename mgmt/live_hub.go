package mgmt

import (
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/internal/broker"
)

// Limits on live updates.
const (
	maxStreams     = 2048             // per node
	maxUserStreams = 128              // per user; a console opens one per tab
	maxTopics      = 16               // per stream
	maxTopicSize   = 2 << 20          // bytes per response; longer lists must be paged
	maxHeld        = 256 << 20        // bytes of all responses kept for diffing
	topicLinger    = 30 * time.Second // how long an unread topic is kept for reconnecting clients
	maxLingering   = 1024             // above this many topics, unread ones are dropped immediately
	wakeGap        = time.Second      // minimum time between wake-ups caused by broker events
	maxEvents      = 1024             // broker events kept for streams that are behind
)

// hub holds what the streams of GET /api/events share: the generation counter that wakes them, their
// topics, and the broker's recent events. It has no goroutine. Each stream refreshes its topics on its
// own goroutine, so unread responses are never computed, and a slow reader gets one combined change
// where others got ten.
type hub struct {
	s    *Server
	boot string // distinguishes this process's event IDs from an earlier one's

	// watching subscribes to the broker when the first stream opens. The subscription outlives the
	// last stream, so that a reconnecting client learns what it missed.
	watching sync.Once

	mu         sync.Mutex
	generation uint64        // counts wake-ups; this and all below are guarded by mu
	next       chan struct{} // closed at the next wake-up
	sampled    uint64        // the generation of the latest sample
	touched    map[string]uint64
	woken      time.Time
	timer      *time.Timer // the pending wake-up, or nil
	users      map[string]int
	streams    int
	topics     map[topicKey]*liveTopic
	events     []broker.Event // the most recent broker events
	newest     uint64         // sequence number of the last event, starting at 1

	version   atomic.Uint64 // the last version assigned to a topic
	held      atomic.Int64  // bytes held by all topics
	computing chan struct{} // held while a response is computed, limiting streams to one CPU
}

// topicKey identifies a topic by user and path.
type topicKey struct{ user, path string }

func newHub(s *Server, boot string) *hub {
	return &hub{
		s: s, boot: boot, next: make(chan struct{}), touched: map[string]uint64{},
		users: map[string]int{}, topics: map[topicKey]*liveTopic{}, computing: make(chan struct{}, 1),
	}
}

// enter registers a user's stream, or fails if a limit is reached.
func (h *hub) enter(user string) error {
	h.watching.Do(func() { h.s.broker.Watch(h.onEvent) })
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.streams >= maxStreams:
		return &apiError{http.StatusServiceUnavailable, "too_many_streams", str("this node has reached its limit of event streams")}
	case h.users[user] >= maxUserStreams:
		return &apiError{http.StatusTooManyRequests, "too_many_streams", str("this user has reached the limit of event streams")}
	}
	if h.streams == 0 {
		h.wakeLocked() // there were no wake-ups for events while no stream was open
	}
	h.users[user]++
	h.streams++
	return nil
}

// leave unregisters a stream.
func (h *hub) leave(user string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.users[user]--; h.users[user] == 0 {
		delete(h.users, user)
	}
	if h.streams--; h.streams == 0 && h.timer != nil {
		h.timer.Stop()
		h.timer = nil
	}
}

// now returns the current generation and a channel that is closed at the next one.
func (h *hub) now() (beat uint64, next <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.generation, h.next
}

// wakeLocked starts the next generation. The caller holds mu.
func (h *hub) wakeLocked() {
	h.generation++
	close(h.next)
	h.next = make(chan struct{})
}

// wake wakes all streams immediately. It is called when a session ends.
func (h *hub) wake() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wakeLocked()
}

// sample wakes all streams because the sampler has new data.
func (h *hub) sample() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forgetTopics(time.Now())
	h.wakeLocked()
	h.sampled = h.generation
}

// affectedPaths maps an event's kind to the first segments of the paths whose responses the event may
// change.
var affectedPaths = map[string][]string{
	"queue":       {"queues", "bindings", "consumers", "overview"},
	"exchange":    {"exchanges", "bindings", "overview"},
	"binding":     {"bindings", "queues", "exchanges"},
	"connection":  {"connections", "channels", "consumers", "overview", "vhosts"},
	"vhost":       {"vhosts", "overview", "permissions"},
	"user":        {"users", "permissions", "topic-permissions"},
	"permission":  {"permissions", "users", "vhosts"},
	"policy":      {"policies", "queues", "exchanges"},
	"vhost-limit": {"vhost-limits"}, "user-limit": {"user-limits"},
	"operator-policy": {"operator-policies", "queues"},
	"parameter":       {"parameters"}, "global-parameter": {"global-parameters", "cluster-name", "closed"},
	"topic-permission": {"topic-permissions", "users", "vhosts"},
	"transfer":         {"transfers"},
	"node":             {"nodes", "cluster", "queues"},
}

// onEvent receives a broker event. The broker holds locks during the call.
func (h *hub) onEvent(e broker.Event) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.events) == 2*maxEvents {
		h.events = append(h.events[:0], h.events[maxEvents:]...)
	}
	h.events = append(h.events, e)
	h.newest++
	for _, word := range affectedPaths[e.Kind] {
		h.touched[word] = h.generation + 1
	}
	if h.timer == nil && h.streams > 0 {
		h.timer = time.AfterFunc(max(wakeGap-time.Since(h.woken), wakeGap/10), h.wakeForEvents)
	}
}

// wakeForEvents wakes the streams after broker events.
func (h *hub) wakeForEvents() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.timer = nil
	h.woken = time.Now()
	h.wakeLocked()
}

// since returns the events after sequence number from, the number of the last event, and whether some
// events have already been discarded.
func (h *hub) since(from uint64) (list []broker.Event, newest uint64, missed bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	behind := h.newest - from
	if kept := uint64(len(h.events)); behind > kept {
		behind, missed = kept, true
	}
	return append(list, h.events[len(h.events)-int(behind):]...), h.newest, missed
}

// due returns the generation that a response must reflect, given the first segment of its path.
func (h *hub) due(word string) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if at := h.touched[word]; at <= h.generation {
		return max(h.sampled, at)
	}
	return h.sampled
}

// subscribe returns a user's topic, which that user's other streams may share.
func (h *hub) subscribe(user string, outside *viewer, t target) *liveTopic {
	h.mu.Lock()
	defer h.mu.Unlock()
	key := topicKey{user, t.path}
	one := h.topics[key]
	if one == nil {
		one = &liveTopic{hub: h, user: user, outside: outside, target: t}
		h.topics[key] = one
	}
	one.readers++
	return one
}

// unsubscribe releases a topic when a stream ends.
func (h *hub) unsubscribe(t *liveTopic) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t.readers--
	t.left = time.Now()
	if t.readers == 0 && len(h.topics) > maxLingering {
		h.forget(t)
	}
}

// forget drops a topic without readers. The caller holds mu.
func (h *hub) forget(t *liveTopic) {
	delete(h.topics, topicKey{t.user, t.path})
	h.held.Add(-t.size())
}

// forgetTopics drops the topics that have had no readers for topicLinger. The caller holds mu.
func (h *hub) forgetTopics(now time.Time) {
	for _, t := range h.topics {
		if t.readers == 0 && now.Sub(t.left) > topicLinger {
			h.forget(t)
		}
	}
}

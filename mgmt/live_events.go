package mgmt

import (
	"crypto/rand"
	"net/http"
	"strings"
	"time"
)

// getEvents handles GET /api/events. It sends server-sent events until the client disconnects, its
// login ends or the node stops.
func getEvents(c *call) error {
	st, err := c.newStream()
	if err != nil {
		return err
	}
	if c.r.Method == http.MethodHead {
		c.streamHead()
		return nil
	}
	if err := c.s.hub.enter(c.user.Name); err != nil {
		c.w.Header().Set("Retry-After", "30")
		return err
	}
	defer c.s.hub.leave(c.user.Name)
	owner, outside := c.user.Name, (*viewer)(nil)
	if c.user.Outside != nil { // two logins of one name may have different rights, so they share no topic
		owner, outside = rand.Text(), &viewer{c.user, c.peer()}
	}
	for _, t := range st.targets {
		one := c.s.hub.subscribe(owner, outside, t)
		defer c.s.hub.unsubscribe(one)
		st.topics = append(st.topics, one)
	}
	c.streamHead()
	st.run()
	return nil
}

// streamHead sends the response headers, and asks reverse proxies not to buffer.
func (c *call) streamHead() {
	h := c.w.Header()
	h.Set("Content-Type", "text/event-stream")
	h.Set("Cache-Control", "no-cache, no-transform")
	h.Set("X-Accel-Buffering", "no")
	_ = c.control.SetReadDeadline(time.Time{})
	c.w.WriteHeader(http.StatusOK)
}

// newStream builds a stream from the query parameters.
func (c *call) newStream() (*liveStream, error) {
	st := &liveStream{c: c, began: c.user, checked: time.Now()}
	paths := c.queries()["topic"]
	if len(paths) > maxTopics {
		return nil, badRequest("more than %d topics", maxTopics)
	}
	for _, path := range paths {
		t, err := c.s.target(path)
		if err != nil {
			return nil, err
		}
		st.targets = append(st.targets, t)
	}
	if text := c.query("objects"); text != "" {
		st.kinds = map[string]bool{}
		for kind := range strings.SplitSeq(text, ",") {
			if affectedPaths[kind] == nil && kind != "all" {
				return nil, badValue("unknown_kind", kind)
			}
			st.kinds[kind] = true
		}
	}
	if st.targets == nil && st.kinds == nil {
		return nil, badRequest("nothing to subscribe to: give topic=PATH or objects=KINDS")
	}
	st.versions = make([]uint64, len(st.targets))
	_, st.lastEvent, _ = c.s.hub.since(0)
	st.resume(c.r.Header.Get("Last-Event-ID"))
	return st, nil
}

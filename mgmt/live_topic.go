package mgmt

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"amqpd/internal/plumbing/budget"
	"amqpd/mgmt/jsonpatch"
)

// topicPace limits each topic to 1/topicPace of a CPU: a response that takes 100 ms is recomputed at
// most every 2 s.
const topicPace = 20

// target is the GET request that a topic follows.
type target struct {
	path string // as the client gave it: below /api, with its query
	url  *url.URL
	word string // the first segment of the path
}

// liveTopic is the response to one GET by one user, shared by all streams that follow it. The first
// stream that wakes in a new generation recomputes it.
type liveTopic struct {
	hub     *hub
	user    string
	outside *viewer // set for a user from a login backend; user is then only a key
	target

	readers int       // guarded by hub.mu
	left    time.Time // when the last reader went; guarded by hub.mu

	mu         sync.Mutex
	generation uint64        // the generation that current reflects; this and all below are guarded by mu
	computed   time.Time     // when current was computed
	cost       time.Duration // how long that took
	current    snapshot
	patches    []step // the most recent patches; the last one leads to current
	patchBytes int    // total bytes of patches
}

// snapshot is a route's response at one point in time. It is immutable, so streams send it without
// copying.
type snapshot struct {
	version uint64 // increasing; 0 means none
	status  int
	text    []byte // JSON
}

// step is the patch from one version to the next.
type step struct {
	from, to uint64
	patch    []byte
}

// size returns the number of bytes that the topic holds.
func (t *liveTopic) size() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int64(len(t.current.text) + t.patchBytes)
}

// refresh recomputes the response if it may be out of date.
func (t *liveTopic) refresh(due uint64) {
	enterable := t.hub.s.enterable(t.outside) // before any lock, because a login backend may be slow
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current.version != 0 && (t.generation >= due || time.Since(t.computed) < t.cost*topicPace) {
		return
	}
	t.hub.computing <- struct{}{}
	defer func() { <-t.hub.computing }()
	t.computed = time.Now()
	status, text := t.hub.s.peek(t, enterable)
	t.cost = time.Since(t.computed)
	t.generation = due
	t.put(status, text)
}

// put makes status and text the current response. The caller holds mu.
func (t *liveTopic) put(status int, text []byte) {
	old := t.current
	if status == old.status && bytes.Equal(text, old.text) {
		return
	}
	before := len(old.text) + t.patchBytes
	if t.hub.held.Load()+int64(len(text)-len(old.text)) > int64(budget.Fit(maxHeld, 8)) {
		status, text = http.StatusServiceUnavailable, errorBody("too_much", "the subscriptions of all streams exceed the node's memory limit for them")
	}
	t.current = snapshot{t.hub.version.Add(1), status, text}
	if patch, short := jsonpatch.Make(old.textOrNull(), text); short && status == http.StatusOK && old.status == status {
		t.patches = append(t.patches, step{old.version, t.current.version, patch})
		t.patchBytes += len(patch)
	} else {
		t.patches, t.patchBytes = nil, 0
	}
	for t.patchBytes > len(text) || len(t.patches) > maxTopicSteps {
		t.patchBytes -= len(t.patches[0].patch)
		t.patches = append(t.patches[:0:0], t.patches[1:]...)
	}
	t.hub.held.Add(int64(len(text) + t.patchBytes - before))
}

// maxTopicSteps is how many patches are kept: one minute's worth.
const maxTopicSteps = 12

func (a *snapshot) textOrNull() []byte {
	if a.text == nil {
		return []byte("null")
	}
	return a.text
}

// since returns the current response and the patches that lead to it from version. It returns no
// patches if they have been discarded.
func (t *liveTopic) since(version uint64) (now snapshot, steps []step) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range t.patches {
		if t.patches[i].from == version {
			return t.current, t.patches[i:len(t.patches):len(t.patches)]
		}
	}
	return t.current, nil
}

// target parses a topic's path and checks that its route supports live updates.
func (s *Server) target(text string) (target, error) {
	u, err := url.ParseRequestURI(text)
	if err != nil || u.Host != "" || u.Scheme != "" || !strings.HasPrefix(text, "/") {
		return target{}, badRequest("not a path: %s", text)
	}
	t := target{path: text, url: u}
	if r, err := url.ParseRequestURI("/api" + text); err == nil {
		t.url = r
	}
	segments, ok := splitPath(t.url.EscapedPath())
	if !ok || len(segments) < 2 {
		return target{}, badRequest("not a path: %s", text)
	}
	t.word = segments[1]
	found, _ := s.tree.find(segments)
	if found == nil || found.routes[http.MethodGet].media&live == 0 {
		return target{}, badRequest("not a live path: %s", text)
	}
	return t, nil
}

// peek runs a topic's GET request as its user and returns the response.
func (s *Server) peek(topic *liveTopic, enterable map[string]bool) (status int, text []byte) {
	t := topic.target
	w := &capture{header: http.Header{}}
	c := &call{s: s, w: w, isLive: true, enterable: enterable, control: http.NewResponseController(w), r: &http.Request{
		Method: http.MethodGet, URL: t.url, Header: http.Header{}, Body: http.NoBody, RequestURI: t.url.RequestURI(),
	}}
	segments, _ := splitPath(t.url.EscapedPath())
	found, values := s.tree.find(segments)
	c.names, c.values, c.route = found.names, values, found.routes[http.MethodGet]
	if err := c.peekAs(topic); err != nil {
		c.writeError(err)
	}
	if w.over {
		return http.StatusRequestEntityTooLarge, errorBody("too_large", "the response is too large for live updates: request a page or fewer columns")
	}
	if bytes.ContainsAny(w.text, "\r\n") { // a user's raw JSON value may contain line breaks
		var flat bytes.Buffer
		if json.Compact(&flat, w.text) == nil {
			w.text = flat.Bytes()
		}
	}
	if len(w.text) == 0 {
		w.text = []byte("{}")
	}
	return w.status, bytes.Clone(w.text)
}

// peekAs runs the call's handler as a topic's user, who is already authenticated.
func (c *call) peekAs(t *liveTopic) (err error) {
	if t.outside != nil {
		c.become(t.outside.user)
		err = c.allowed()
	} else {
		err = c.becomeUser(t.user)
	}
	if err != nil {
		return err
	}
	return c.route.handle(c)
}

// errorBody returns the body of an error response.
func errorBody(kind, reason string) []byte {
	return []byte(of(obj(m("error", str(kind)), m("reason", str(reason)))).JSON())
}

// capture is an http.ResponseWriter that buffers up to maxTopicSize bytes.
type capture struct {
	header http.Header
	status int
	text   []byte
	over   bool
}

func (w *capture) Header() http.Header    { return w.header }
func (w *capture) WriteHeader(status int) { w.status = status }

// Write fails once the response is too long, which makes the handler discard the rest.
func (w *capture) Write(text []byte) (int, error) {
	if w.over || len(w.text)+len(text) > maxTopicSize {
		w.over = true
		return 0, http.ErrContentLength
	}
	w.text = append(w.text, text...)
	return len(text), nil
}

package broker

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"runtime"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"amqpd/amqp"
	"amqpd/internal/api"
	"amqpd/internal/broker/bin"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/broker/queues/browse"
	"amqpd/internal/plumbing/budget"
	"amqpd/internal/plumbing/steady"
	"amqpd/internal/policy"
)

// A search visits every place of a virtual host that has messages, one after the other and each on its own node (find_place.go).
// The node that the user has asked checks the rights. The bins come last, so a message that leaves its queue during the search is
// found in one of the two.

// Conditions choose messages for a search, an erasure or an undo.
type Conditions struct {
	Filter MessageFilter
	Queue  string // the name of a queue or exchange

	// With one of the following, only messages in the bin match. The times say when a message has left, in Unix milliseconds.
	Removal      string
	Fates        []string
	Since, Until int64
}

func (c *Conditions) isForBin() bool {
	return c.Removal != "" || len(c.Fates) > 0 || c.Since != 0 || c.Until != 0
}

// content returns the encoded Filter, or nil if that has no condition. It is JSON, because gob would drop a pointer to "" or false.
func (c *Conditions) content() []byte {
	text, _ := json.Marshal(&c.Filter) // it has only strings and numbers
	if none, _ := json.Marshal(new(MessageFilter)); string(text) == string(none) {
		return nil
	}
	return text
}

// IsEmpty reports whether every message matches.
func (c *Conditions) IsEmpty() bool { return !c.isForBin() && c.Queue == "" && c.content() == nil }

// checkConditions returns why some conditions cannot be obeyed, or nil.
func (b *Broker) checkConditions(c *Conditions) error {
	if _, err := c.Filter.compile(browse.Numbering{}, nil, 0); err != nil {
		return err
	}
	for _, fate := range c.Fates {
		if !slices.Contains(bin.FateNames(), fate) {
			return amqp.PreconditionFailed(0, "unknown fate '%s': use %s", amqp.Cut(fate, policy.MaxName), strings.Join(bin.FateNames(), ", "))
		}
	}
	switch {
	case !utf8.ValidString(fmt.Sprint(c.Filter.Body, c.Filter.MessageID, c.Filter.Headers)):
		return amqp.PreconditionFailed(0, "the conditions must be text in UTF-8")
	case c.Until != 0 && c.Since > c.Until:
		return amqp.PreconditionFailed(0, "since is later than until, so no message can match")
	case !b.node.Single() && !b.node.Enabled(peer.FeatureAfter0100):
		return amqp.PreconditionFailed(0, "a node of release 0.10.0 cannot obey the conditions; finish the upgrade first")
	}
	return nil
}

// selection returns the messages of a removal that some conditions choose and the user may see.
func (a *binAccess) selection(r *removal, c *Conditions) bin.Selection {
	s := bin.Selection{Fates: slices.Sorted(slices.Values(c.Fates)), Content: c.content()}
	if r.Reason == api.History {
		s.After = a.since[r.Vhost]
	}
	if c.Since != 0 {
		s.After = max(s.After, c.Since-steady.Offset()-1)
	}
	if c.Until != 0 {
		s.Until = max(c.Until-steady.Offset(), 1)
	}
	return s
}

// FindQuery asks for the next matches in a virtual host.
type FindQuery struct {
	Vhost string
	Conditions
	Cursor  string // FindPage.Next of the previous page
	Limit   int
	MaxBody int
	Counts  bool // fill Places instead of Messages
	// Proceed is called between two steps. Its error ends the search.
	Proceed func() error
}

// FindPage is the result of about findTime of searching.
type FindPage struct {
	Messages    []Found
	Places      []api.Matches
	Examined    int
	NotSearched []string      // a sentence for each place that could not be searched
	Gaps        []api.Removal // the searched removals that lack messages
	Next        string        // "" after the last page
}

const findTime = time.Second

// findCursor is how far a search has come.
type findCursor struct {
	Place string // see searchPlace.key
	At    placeCursor
}

// searchPlace is a queue, a stream, a delay queue or a removal on one node.
type searchPlace struct {
	key     string // orders the places
	node    string // the ID of the node that has the messages, or "" if there is none
	what    string // for people
	request placeRequest
	removal *removal
}

// The first bytes of searchPlace.key.
const (
	queueKeys   = "1"
	delayedKeys = "2"
	binKeys     = "3"
)

// search is one request of a search or of an erasure.
type search struct {
	*binAccess
	FindQuery
	page   FindPage
	bytes  int
	erases bool
}

// Find searches for about findTime. The error is an *amqp.Error, or that of FindQuery.Proceed.
func (b *Broker) Find(u BinUser, q FindQuery) (FindPage, error) {
	s, err := b.beginSearch(u, q)
	if err != nil {
		return FindPage{}, err
	}
	var at findCursor
	if text, err := base64.RawURLEncoding.DecodeString(q.Cursor); err != nil || (q.Cursor != "" && json.Unmarshal(text, &at) != nil) || at.At.Bin.Part < 0 {
		return FindPage{}, amqp.PreconditionFailed(0, "the cursor is not one that a search has returned")
	}
	s.Limit = min(max(q.Limit, 1), browseMaxMessages)
	deadline := time.Now().Add(findTime)
	isFull := func() bool {
		return len(s.page.Messages) >= s.Limit || s.bytes >= budget.Fit(browseMaxBytes, 16) || time.Now().After(deadline)
	}
	isDone, err := s.visit(s.queuePlaces(), &at, isFull)
	if isDone {
		isDone, err = s.visit(s.binPlaces(at.Place < binKeys), &at, isFull)
	}
	if !isDone {
		text, _ := json.Marshal(&at) // it has only strings and numbers
		s.page.Next = base64.RawURLEncoding.EncodeToString(text)
	}
	slices.SortStableFunc(s.page.Messages, func(x, y Found) int { return x.Time().Compare(y.Time()) })
	return s.page, err
}

func (b *Broker) beginSearch(u BinUser, q FindQuery) (*search, error) {
	if b.Paused() {
		return nil, ErrPaused
	}
	s := &search{binAccess: b.binAccess(u), FindQuery: q}
	if b.vhost(q.Vhost) != nil {
		if s.agentIn(q.Vhost) == nil {
			return nil, s.refusedIn(q.Vhost)
		}
	} else if removals, _ := s.collect(bin.Query{Scope: bin.Scope{Vhost: q.Vhost}, OmitsChanges: true}); len(removals) == 0 {
		return nil, amqp.NotFound(0, "vhost '%s' does not exist", amqp.Cut(q.Vhost, policy.MaxName))
	}
	return s, b.checkConditions(&q.Conditions)
}

// queuePlaces returns the queues, streams and delayed exchanges that the user may read. The messages of an exclusive queue are for
// its connection alone.
func (s *search) queuePlaces() (places []searchPlace) {
	b, v := s.b, s.b.vhost(s.Vhost)
	if v == nil || s.isForBin() {
		return nil
	}
	view := b.state.View()
	mayRead := func(kind, name string) bool {
		return (s.Queue == "" || s.Queue == name) && s.agentIn(s.Vhost).check(func(c *conn) error { return asError(c.authorize(0, read, kind, name)) }) == nil
	}
	add := func(key, what, node string, request placeRequest) {
		places = append(places, searchPlace{key: key, node: node, what: what, request: request})
	}
	for d := range view.Queues(s.Vhost) {
		if r := v.queue(d.Name); r != nil && !d.Exclusive && mayRead("queue", d.DeclaredName()) {
			add(queueKeys+d.Name, fmt.Sprintf("the queue '%s'", d.DeclaredName()), r.leaderNode(), placeRequest{QueueID: r.id})
		}
	}
	for x := range view.Exchanges(s.Vhost) {
		d := v.delayedExchange(x.Name)
		if d == nil || !mayRead("exchange", x.Name) || !s.readsEveryKey(&bin.Record{Vhost: s.Vhost, Name: x.Name}) {
			continue
		}
		what := fmt.Sprintf("the delayed exchange '%s'", x.Name)
		if shared := d.shared.Load(); shared != nil {
			add(delayedKeys+x.Name+"\x01", what, shared.leaderNode(), placeRequest{QueueID: shared.id})
		}
		for _, node := range b.nodesWithOwnDelays(d) {
			add(delayedKeys+x.Name+"\x00"+node, what, node, placeRequest{Exchange: x.Name})
		}
	}
	return places
}

func asError(e *amqp.Error) error {
	if e == nil {
		return nil
	}
	return e
}

// leaderNode returns the ID of the node that leads the queue, or "".
func (r *queueRef) leaderNode() string {
	switch {
	case r.here() != nil:
		return r.vhost.b.node.ID()
	case r.home().led:
		return r.home().node
	}
	return ""
}

// nodesWithOwnDelays returns the IDs of the nodes that may have messages of a delayed exchange in a queue of their own. Once the
// exchange has a shared queue, the running nodes hand theirs over to that.
func (b *Broker) nodesWithOwnDelays(d *delayedExchange) []string {
	nodes := []string{b.node.ID()}
	for n := range b.state.View().Nodes() {
		if n.ID != b.node.ID() && (n.Alive || d.shared.Load() == nil) {
			nodes = append(nodes, n.ID)
		}
	}
	return nodes
}

// binPlaces returns the shares of the removals that the user may see. Messages whose queue is not known may be from any virtual
// host, so an administrator's search covers those too. isFirst means that the search has not reached the bins before.
func (s *search) binPlaces(isFirst bool) (places []searchPlace) {
	removals, missing := s.collect(bin.Query{Scope: bin.Scope{Vhost: s.Vhost}, OmitsChanges: true})
	if s.Administrator {
		unnamed, _ := s.collect(bin.Query{Scope: bin.Scope{Unnamed: true}, OmitsChanges: true})
		maps.DeleteFunc(unnamed, func(_ string, r *removal) bool { return r.Reason != api.Undefined })
		maps.Copy(removals, unnamed)
	}
	for _, node := range missing {
		s.page.NotSearched = append(s.page.NotSearched, fmt.Sprintf("the bin of node '%s': the node did not answer", node))
	}
	for _, id := range slices.Sorted(maps.Keys(removals)) {
		r := removals[id]
		if (s.Removal != "" && s.Removal != id) || (s.Queue != "" && s.Queue != r.Queue && r.Kind != api.RemovedVhost) {
			continue
		}
		isInPeriod := s.Since == 0 || s.Since <= r.CompleteSince.UnixMilli()
		if isFirst && (r.Incomplete || (r.NotKept > 0 && isInPeriod)) {
			s.page.Gaps = append(s.page.Gaps, r.Removal)
		}
		for i := 0; i < len(r.Nodes) && r.Messages > 0; i++ {
			places = append(places, searchPlace{
				key: binKeys + id + r.Nodes[i], node: s.b.idOfNode(r.Nodes[i]), what: "the removal " + id, removal: r,
				request: placeRequest{Removal: id, Name: s.Queue, Selection: s.selection(r, &s.Conditions)},
			})
		}
	}
	return places
}

// visit searches some places from a cursor on, until isFull says that the page is complete. It reports whether it is through.
func (s *search) visit(places []searchPlace, at *findCursor, isFull func() bool) (isDone bool, err error) {
	slices.SortFunc(places, func(x, y searchPlace) int { return cmp.Compare(x.key, y.key) })
	for _, p := range places {
		if p.key < at.Place {
			continue
		}
		if p.key > at.Place {
			*at = findCursor{Place: p.key}
		}
		for isThrough := false; !isThrough; runtime.Gosched() { // on a node with few processors, clients would otherwise wait for the search
			if isFull() {
				return false, nil
			}
			if err := s.Proceed(); err != nil {
				return false, err
			}
			isThrough = s.step(&p, &at.At)
		}
		*at = findCursor{Place: p.key + "\x00"}
	}
	return true, nil
}

// step lets the node of a place do one step, and reports whether that was the last.
func (s *search) step(p *searchPlace, at *placeCursor) (isThrough bool) {
	request := p.request
	request.Vhost, request.At, request.Erases = s.Vhost, *at, s.erases && p.removal != nil
	request.Counts, request.Limit, request.MaxBody = s.Counts, s.Limit-len(s.page.Messages), s.MaxBody
	request.Selection.Content = s.content()
	answer := s.b.searchOn(p.node, request)
	*at = answer.At
	s.page.Examined += answer.Examined
	for _, m := range answer.Messages {
		if !s.Monitor && m.User != s.Who.User {
			m.Connection = ""
		}
		s.page.Messages, s.bytes = append(s.page.Messages, m), s.bytes+len(m.Body)
	}
	for _, count := range answer.Counts {
		s.page.Places = api.AddMatches(s.page.Places, count)
	}
	if answer.Problem != "" {
		s.page.NotSearched = append(s.page.NotSearched, p.what+": "+answer.Problem)
	}
	return answer.IsDone || answer.Problem != ""
}

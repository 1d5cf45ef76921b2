package mgmt

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"sync"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/policy"
)

const (
	// bodiesShare limits all request bodies together to 1/bodiesShare of the memory limit.
	bodiesShare = 8
	// bodyBudgetTimeout is how long a request waits for other requests to release memory.
	bodyBudgetTimeout = 5 * time.Second
	// smallBody is the size in bytes up to which a body is not counted, so that declarations succeed
	// whatever other clients send.
	smallBody = 64 << 10
	// decodeFactor is the most memory, in bytes, that one byte of JSON takes once decoded. The worst
	// case is small values in arrays and objects.
	decodeFactor = 32
	// importFactor is the same for definitions. An import decodes one item at a time, but holds copies of the
	// file, of a section, and of an item and its fields. The worst case is a file that is one long string.
	importFactor = 16
	// objectCost is the most memory, in bytes, that one named object of a definitions file takes during an import. A queue
	// needs that much although its text may have only 20 bytes.
	objectCost = 2500
	// firstRead is the initial size of a body's buffer, in bytes.
	firstRead = 4 << 10
	// maxLogin limits the body of an unauthenticated request, in bytes.
	maxLogin = 16 << 10
)

var (
	errBodyTooLarge = badRequest("Exceeded HTTP request body size limit")
	errBodiesFull   = &apiError{http.StatusServiceUnavailable, "service_unavailable",
		str("the memory for request bodies is used up by other requests; try again later")}
)

// bodyBudget accounts for the memory of all request bodies, from the first byte read until the
// response. One request at a time may exceed the budget, up to the memory limit. That request always makes progress, so large
// requests cannot deadlock each other.
type bodyBudget struct {
	mu    sync.Mutex
	taken int64         // bytes reserved, without the oversized request
	large bool          // a request is exceeding the budget
	freed chan struct{} // closed when memory is released; nil if nobody waits
}

// reservation is one request's part of the budget.
type reservation struct {
	size  int64
	large bool // this is the request that may exceed the budget
}

// take adds n bytes to a reservation, waiting for other requests if necessary.
func (b *bodyBudget) take(ctx context.Context, s *reservation, n, most int64) error {
	ctx, cancel := context.WithTimeout(ctx, bodyBudgetTimeout)
	defer cancel()
	for {
		freed := b.try(s, n, most)
		if freed == nil {
			return nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return errBodiesFull
		}
	}
}

// try is the non-blocking form of take. It returns nil on success, or a channel to wait on.
func (b *bodyBudget) try(s *reservation, n, most int64) (freed <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case s.large:
	case b.taken+n <= most:
		b.taken += n
	case !b.large:
		b.taken -= s.size
		s.large, b.large = true, true
	default:
		if b.freed == nil {
			b.freed = make(chan struct{})
		}
		return b.freed
	}
	s.size += n
	return nil
}

// release returns a reservation to the budget.
func (b *bodyBudget) release(s *reservation) {
	if s.size == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.large {
		b.large = false
	} else {
		b.taken -= s.size
	}
	*s = reservation{}
	if b.freed != nil {
		close(b.freed)
		b.freed = nil
	}
}

// maxBodySize returns the largest body, in bytes, that the call may have. Restrictions.MaxBody does not apply to
// commands, nor to the blocks of a backup, whose size the caller cannot choose.
func (c *call) maxBodySize() int64 {
	if most := c.s.restrictions.MaxBody; most > 0 && c.operator() == nil && c.route.media&blockIn == 0 {
		return min(int64(most), c.routeBodySize())
	}
	return c.routeBodySize()
}

// routeBodySize returns the largest body, in bytes, that the call's route accepts.
func (c *call) routeBodySize() int64 {
	switch {
	case c.route.access == open:
		return maxLogin
	case c.route.media&messageIn != 0:
		// In JSON a message grows by a third as base64, and usually to at most twice its size as text.
		return min(2*int64(c.s.broker.MaxMessageSize())+policy.MaxBody, policy.MaxLargeBody)
	case c.route.media&blockIn != 0:
		return archive.MaxBlock
	case c.route.media&largeIn != 0:
		return policy.MaxLargeBody
	}
	return policy.MaxBody
}

// readAll reads the request body, up to the route's limit. RabbitMQ 3.10 has no limit; the error text
// is that of later releases (management-api §1).
func (c *call) readAll() ([]byte, error) {
	limit, affordable := c.maxBodySize(), c.affordableBodySize()
	text, err := c.read(min(limit, affordable))
	if err == errBodyTooLarge && affordable < limit && c.r.ContentLength <= limit {
		err = badRequest("Exceeded HTTP request body size limit: the node's memory allows %d bytes for this request. "+
			"Split it, or raise memory-limit", affordable)
	}
	if err != nil {
		// Most clients send the whole body before they read the response.
		_, _ = io.CopyN(io.Discard, c.r.Body, policy.MaxLargeBody)
	}
	return text, err
}

// read reads a body of at most limit bytes. The buffer grows fourfold as data arrives, so an announced
// size is only allocated in full once a quarter of it has been received.
func (c *call) read(limit int64) ([]byte, error) {
	announced := c.r.ContentLength
	if announced > limit {
		return nil, errBodyTooLarge
	}
	if announced < 0 {
		announced = limit
	}
	var text []byte
	for {
		if len(text) == cap(text) {
			size := min(max(firstRead, 4*int64(cap(text))), announced+1) // one extra byte detects the end
			if size == int64(cap(text)) {
				return nil, errBodyTooLarge
			}
			if size > smallBody {
				if err := c.takeBody((size - int64(cap(text))) * c.bodyCost()); err != nil {
					return nil, err
				}
			}
			text = append(make([]byte, 0, size), text...)
		}
		n, err := c.r.Body.Read(text[len(text):cap(text)])
		text = text[:len(text)+n]
		switch {
		case errors.Is(err, io.EOF):
			return text, nil
		case err != nil:
			return nil, badRequest("the request body ended early")
		}
	}
}

// bodyCost returns how many bytes of budget one byte of the body costs. A message hardly grows when decoded.
func (c *call) bodyCost() int64 {
	switch {
	case c.route.media&messageIn != 0:
		return 1
	case c.route.media&largeIn != 0:
		return importFactor
	}
	return decodeFactor
}

// affordableBodySize returns the largest body, in bytes, that the node can decode within its memory limit. A body of up to
// policy.MaxBody always passes, so that a node with a tiny limit can still be managed. So does a block of a backup.
func (c *call) affordableBodySize() int64 {
	limit := int64(min(c.s.broker.Limits().Memory, math.MaxInt64))
	if limit == 0 || c.route.media&(largeIn|messageIn) == 0 {
		return math.MaxInt64
	}
	return max(limit/c.bodyCost(), policy.MaxBody)
}

// affordObjects refuses a definitions file with more objects than the memory limit has room for.
func (c *call) affordObjects(file []byte) error {
	limit, objects := c.s.broker.Limits().Memory, uint64(bytes.Count(file, []byte(`"name"`)))
	if limit == 0 || len(file) <= policy.MaxBody || objects <= limit/objectCost {
		return nil
	}
	return badRequest("the file has %d objects, and the node's memory allows %d in one request. Split it, or raise memory-limit", objects, limit/objectCost)
}

// takeBody reserves n more bytes for the call's body until the call ends.
func (c *call) takeBody(n int64) error {
	most := int64(policy.MaxLargeBody)
	if limit := c.s.broker.Limits().Memory; limit > 0 {
		most = int64(limit / bodiesShare)
	}
	return c.s.bodies.take(c.r.Context(), &c.taken, n, most)
}

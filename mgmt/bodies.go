package mgmt

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"amqpd/policy"
)

const (
	// bodiesShare is the part of the memory limit that the bodies of all requests
	// may take: one of so many.
	bodiesShare = 8
	// bodyPatience is how long a request waits for others that hold it.
	bodyPatience = 5 * time.Second
	// smallBody is what a body may have without being counted, bytes: declarations go
	// on whatever others send.
	smallBody = 64 << 10
	// decoded is how many bytes one of JSON becomes at the most while it is read: small
	// values in lists and objects.
	decoded = 32
	// firstRead is what is made ready for a body at first, bytes.
	firstRead = 4 << 10
	// maxLogin bounds what somebody sends who is not logged in yet, bytes.
	maxLogin = 16 << 10
)

var (
	errBodyTooLarge = badRequest("Exceeded HTTP request body size limit")
	errBodiesFull   = &refusal{http.StatusServiceUnavailable, "service_unavailable",
		str("the bodies of other requests take the memory that there is for them; try again later")}
)

// bodies counts what the bodies of all requests take, from the first byte that is
// read to the answer. One request at a time may have any size beside the rest: so there
// is always one that gets on, and large ones do not keep each other waiting for ever.
type bodies struct {
	mu    sync.Mutex
	taken int64         // by all but that one
	large bool          // there is that one
	freed chan struct{} // closed when something was given back; nil: nobody waits
}

// share is what one request takes.
type share struct {
	octets int64
	large  bool // it is the one that may have any size
}

// take adds n bytes to a share, or waits for others.
func (b *bodies) take(ctx context.Context, s *share, n, most int64) error {
	ctx, cancel := context.WithTimeout(ctx, bodyPatience)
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

// try is take without waiting: it returns what to wait for.
func (b *bodies) try(s *share, n, most int64) (freed <-chan struct{}) {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case s.large:
	case b.taken+n <= most:
		b.taken += n
	case !b.large:
		b.taken -= s.octets
		s.large, b.large = true, true
	default:
		if b.freed == nil {
			b.freed = make(chan struct{})
		}
		return b.freed
	}
	s.octets += n
	return nil
}

// give ends a share.
func (b *bodies) give(s *share) {
	if s.octets == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if s.large {
		b.large = false
	} else {
		b.taken -= s.octets
	}
	*s = share{}
	if b.freed != nil {
		close(b.freed)
		b.freed = nil
	}
}

// largest is how many bytes the body of the call may have.
func (c *call) largest() int64 {
	switch {
	case c.row.access == open:
		return maxLogin
	case c.row.media&messageIn != 0:
		// In JSON a message takes a third more in base64, and as text up to twice its
		// size as a rule.
		return min(2*int64(c.s.broker.MaxMessageSize())+policy.MaxBody, policy.MaxLargeBody)
	case c.row.media&largeIn != 0:
		return policy.MaxLargeBody
	}
	return policy.MaxBody
}

// readAll reads the request's body, up to the limit of its route. RabbitMQ 3.10 has
// none; later releases have one and these words (management-api §1).
func (c *call) readAll() ([]byte, error) {
	text, err := c.read(c.largest())
	if err != nil {
		// Most clients send everything before they look for an answer.
		_, _ = io.CopyN(io.Discard, c.r.Body, policy.MaxLargeBody)
	}
	return text, err
}

// read reads a body of at most limit bytes. Memory follows what has arrived: where a
// size is announced, all of it is there after a quarter has come.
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
			size := min(max(firstRead, 4*int64(cap(text))), announced+1) // and one to see the end
			if size == int64(cap(text)) {
				return nil, errBodyTooLarge
			}
			if size > smallBody {
				if err := c.takeBody((size - int64(cap(text))) * c.grows()); err != nil {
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

// grows is what a byte of the body counts: that of a message, or of definitions, which an
// administrator sends, stays as it is for the most part.
func (c *call) grows() int64 {
	if c.row.media&(messageIn|largeIn) != 0 {
		return 1
	}
	return decoded
}

// takeBody counts n more bytes for the call's body, until the call is over.
func (c *call) takeBody(n int64) error {
	most := int64(policy.MaxLargeBody)
	if limit := c.s.broker.Limits().Memory; limit > 0 {
		most = int64(limit / bodiesShare)
	}
	return c.s.bodies.take(c.r.Context(), &c.taken, n, most)
}

package auth

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"
)

// maxAnswers limits the size of Answers.
const maxAnswers = 1 << 16

// Answers caches what backends have said, for all connections of a node. Equal requests that are under
// way together become one. Failures are never cached. It is safe for concurrent use.
type Answers struct {
	life     time.Duration
	refusals bool
	secret   []byte // keys the hashes of requests, which contain passwords

	mu    sync.Mutex
	byKey map[[sha256.Size]byte]*answer // guarded by mu
	swept time.Time                     // guarded by mu: when expired answers were last removed
}

// answer is the result of one request.
type answer struct {
	done  chan struct{} // closed once who and err are set
	who   Identity
	err   error
	until time.Time // guarded by Answers.mu; zero while the request is under way
}

func (a *answer) stale(now time.Time) bool { return !a.until.IsZero() && !now.Before(a.until) }

// NewAnswers returns a cache that keeps an answer for life, and a refusal only if refusals is set.
func NewAnswers(life time.Duration, refusals bool) *Answers {
	return &Answers{life: life, refusals: refusals, secret: randomBytes(32), byKey: map[[sha256.Size]byte]*answer{}}
}

// get returns the cached result of the request that parts describe, or calls ask. c may be nil.
func (c *Answers) get(ctx context.Context, parts []any, ask func() (Identity, error)) (Identity, error) {
	if c == nil {
		return ask()
	}
	mac := hmac.New(sha256.New, c.secret)
	fmt.Fprintf(mac, "%#v", parts) // quotes each text, so that the boundaries are unambiguous
	key := [sha256.Size]byte(mac.Sum(nil))
	a, first := c.claim(key)
	if !first {
		select {
		case <-a.done:
			return a.who, a.err
		case <-ctx.Done():
			return Identity{}, ctx.Err()
		}
	}
	if a.who, a.err = ask(); a.err != nil {
		a.who = Identity{} // anybody can cause a refusal, so it must not keep what the client sent
	}
	c.mu.Lock()
	a.until = time.Now().Add(c.life)
	if keep := a.err == nil || c.refusals && errors.Is(a.err, ErrRefused); !keep && c.byKey[key] == a {
		delete(c.byKey, key)
	}
	c.mu.Unlock()
	close(a.done)
	return a.who, a.err
}

// Clear drops all answers.
func (c *Answers) Clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.byKey)
}

// claim returns the answer for a key, and whether the caller has to fill it in.
func (c *Answers) claim(key [sha256.Size]byte) (a *answer, first bool) {
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if a = c.byKey[key]; a != nil && !a.stale(now) {
		return a, false
	}
	if now.Sub(c.swept) > max(c.life, time.Second) {
		maps.DeleteFunc(c.byKey, func(_ [sha256.Size]byte, a *answer) bool { return a.stale(now) })
		c.swept = now
	}
	if len(c.byKey) >= maxAnswers {
		clear(c.byKey)
	}
	a = &answer{done: make(chan struct{})}
	c.byKey[key] = a
	return a, true
}

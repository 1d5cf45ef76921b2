package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"
)

// These limits keep the load of a Review small, however many questions it has.
const (
	reviewSpan     = Remembered / 2        // the questions are spread over this time
	reviewPause    = 10 * time.Millisecond // the least time between two questions, which can make the span longer
	reviewRequests = 16                    // how many requests may be under way
)

// Review asks the backends again for access that they have granted and that is still in use, as a consumer uses its queue.
// The zero value is empty. It is not safe for concurrent use.
type Review struct {
	grants map[grantKey]*grant
}

// grantKey is equal for all logins for which a backend would get the same request.
type grantKey struct {
	source   Source
	who      string
	question Question
}

// grant is one question of a Review, with all who rely on its answer.
type grant struct {
	login   *Outside // any one of their logins
	revokes []func(refusal error)
}

// revocable reports whether the source may change its answers during a login. The rights in a token stay until it expires.
func (s Source) revocable() bool { return !s.internal() && !s.Service.Tokens }

// NeedsReview reports whether a backend decides the login's rights, and can take them back without notice. o may be nil.
func (o *Outside) NeedsReview() bool { return o != nil && o.source.revocable() }

// NeedsReview reports whether that is so for any login through the chain.
func (c Chain) NeedsReview() bool {
	return slices.ContainsFunc(c, func(s Step) bool { return s.Authz.revocable() })
}

// Add adds a question about a login that NeedsReview. If the access is gone, Run calls revoke, which must not block.
func (r *Review) Add(o *Outside, q Question, revoke func(refusal error)) {
	key := grantKey{o.source, fmt.Sprintf("%q %q %q", o.who.Name, o.who.Tags, o.who.State), q}
	if r.grants == nil {
		r.grants = map[grantKey]*grant{}
	}
	g := r.grants[key]
	if g == nil {
		g = &grant{login: o}
		r.grants[key] = g
	}
	g.revokes = append(g.revokes, revoke)
}

// Run asks each distinct question, and returns when all are decided or ctx has ended. Access is revoked only if the backend refuses
// it, and refuses it again after grace. A failure revokes nothing.
func (r *Review) Run(ctx context.Context, grace time.Duration) {
	var asking sync.WaitGroup
	defer asking.Wait()
	turns := make(chan struct{}, reviewRequests)
	for key, g := range r.grants {
		isRefused := func() bool { // gives back the turn that its caller has taken
			defer func() { <-turns }()
			return errors.Is(key.source.allows(ctx, &g.login.who, key.question), ErrRefused)
		}
		if !takeTurn(ctx, turns) {
			return
		}
		asking.Go(func() {
			if isRefused() && sleep(ctx, grace) && takeTurn(ctx, turns) && isRefused() {
				for _, revoke := range g.revokes {
					revoke(g.login.refusal(key.question, ErrRefused))
				}
			}
		})
		if !sleep(ctx, max(reviewSpan/time.Duration(len(r.grants)), reviewPause)) {
			return
		}
	}
}

// takeTurn waits for a place in turns. It returns false if ctx ends first.
func takeTurn(ctx context.Context, turns chan<- struct{}) bool {
	select {
	case turns <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// sleep returns false if ctx ends within d.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

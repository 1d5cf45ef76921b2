package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// These limits keep the load of a Review small, however many questions it has.
const (
	reviewSpan     = Remembered / 2        // the questions are spread over this time
	reviewPause    = 10 * time.Millisecond // the least time between two questions, which can make the span longer
	reviewRequests = 16                    // how many requests may be under way
)

// ErrStaleLogin is the refusal of a backend that needs the password of a login for its answer, and no longer accepts that password.
// It says nothing about the user's rights. So it refuses new access, but ends no access that is in use.
var ErrStaleLogin = fmt.Errorf("%w: the password has changed since the login", ErrRefused)

// Review asks the backends again for access that they have granted and that is still in use, as a consumer uses its queue.
// The zero value is empty. It is not safe for concurrent use.
type Review struct {
	accounts map[accountKey]*account
	grants   map[grantKey]*grant
}

// accountKey is equal for all logins that a backend cannot tell apart.
type accountKey struct {
	source Source
	who    string
}

// account has those logins.
type account struct {
	logins  []*Outside
	isStale atomic.Bool
}

// grantKey is equal for all questions for which a backend would get the same request.
type grantKey struct {
	account  *account
	question Question
}

// grant is one question of a Review, with all who rely on its answer.
type grant struct {
	revokes []func(refusal error)
}

// refuses reports whether the backend refuses a question for the account. After ErrStaleLogin, neither this review nor a later one
// asks again, because a directory counts each attempt with the old password towards locking the user out.
func (a *account) refuses(ctx context.Context, q Question) bool {
	if a.isStale.Load() {
		return false
	}
	login := a.logins[0]
	err := login.source.allows(ctx, &login.who, q)
	if !errors.Is(err, ErrStaleLogin) {
		return errors.Is(err, ErrRefused)
	}
	a.isStale.Store(true)
	for _, login := range a.logins {
		login.isStale.Store(true)
	}
	return false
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
	if o.isStale.Load() {
		return
	}
	if r.grants == nil {
		r.accounts, r.grants = map[accountKey]*account{}, map[grantKey]*grant{}
	}
	who := accountKey{o.source, fmt.Sprintf("%q %q %q", o.who.Name, o.who.Tags, o.who.State)}
	a := r.accounts[who]
	if a == nil {
		a = new(account)
		r.accounts[who] = a
	}
	a.logins = append(a.logins, o)
	key := grantKey{a, q}
	g := r.grants[key]
	if g == nil {
		g = new(grant)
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
			return key.account.refuses(ctx, key.question)
		}
		if !takeTurn(ctx, turns) {
			return
		}
		asking.Go(func() {
			if isRefused() && sleep(ctx, grace) && takeTurn(ctx, turns) && isRefused() {
				for _, revoke := range g.revokes {
					revoke(key.account.logins[0].refusal(key.question, ErrRefused))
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

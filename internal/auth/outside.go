package auth

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"amqpd/amqp"
)

// Remembered is how long a login relies on a backend's answer before it asks again.
const Remembered = time.Minute

const (
	// outageGrace is how long access that was granted lasts while the backend does not answer, so that a
	// restart of the backend does not end running publishers.
	outageGrace = 5 * time.Minute
	// maxRemembered limits the answers that one login remembers, in bytes. answerSize is the size of one
	// without its texts.
	maxRemembered, answerSize = 512 << 10, 160
)

// Outside is a login that involved a Backend. It answers for its own rights, unless those are an
// internal user's. It is safe for concurrent use.
type Outside struct {
	who     Identity
	source  Source // decides the rights
	byToken bool
	isStale atomic.Bool // a Review has got ErrStaleLogin

	mu       sync.Mutex
	answers  map[Question]remembered // guarded by mu
	size     int                     // guarded by mu: bytes in answers, or more
	failure  error                   // guarded by mu: of the last request that the backend did not answer
	failedAt time.Time               // guarded by mu
}

// remembered is a backend's answer and its time.
type remembered struct {
	err error
	at  time.Time
}

// Decides reports whether Check answers for the user. Otherwise the permissions in the Directory apply.
// o may be nil.
func (o *Outside) Decides() bool { return o != nil && !o.source.internal() }

// ByToken reports whether the client presented a token and not a password. o may be nil.
func (o *Outside) ByToken() bool { return o != nil && o.byToken }

// Expires returns when the rights end, or the zero time.
func (o *Outside) Expires() time.Time { return o.who.Expires }

// Expired reports whether the rights have ended. o may be nil.
func (o *Outside) Expired() bool { return o != nil && o.who.expired(time.Now()) }

// Check returns a *Refusal unless the user has the access that q asks for. It may wait for the backend,
// so the caller must hold no lock. It requires Decides.
func (o *Outside) Check(ctx context.Context, q Question) error {
	if q.Kind == Exchange && q.Name == "" {
		q.Name = defaultExchange
	}
	if err := o.answer(ctx, q); err != nil {
		return o.refusal(q, err)
	}
	return nil
}

// refusal returns what the client is told when a question has ended with err.
func (o *Outside) refusal(q Question, err error) error {
	what := fmt.Sprintf("vhost '%s'", q.Vhost)
	switch q.Kind {
	case Exchange, Queue:
		what = fmt.Sprintf("%s '%s' in %s", q.Kind, q.Name, what)
	case Topic:
		what = fmt.Sprintf("topic '%s' in exchange '%s' in %s", q.Key, q.Name, what)
	}
	refused := refuse("access to %s refused for user '%s'", what, o.who.Name)
	switch {
	case errors.Is(err, ErrExpired):
		return &undecided{Refusal{Text: fmt.Sprintf("%v: %v", refused, err)}, amqp.CauseExpired}
	case errors.Is(err, ErrRefused):
		return refused
	}
	return &undecided{Refusal{Text: refused.Error() + ": the login backend did not answer"}, amqp.CauseLoginBackend}
}

// undecided refuses access although the user may have the permission.
type undecided struct {
	Refusal
	cause amqp.Cause
}

func (u *undecided) Unwrap() error { return &u.Refusal }

// CauseOf returns why a check of permissions has failed with err.
func CauseOf(err error) amqp.Cause {
	if u, is := errors.AsType[*undecided](err); is {
		return u.cause
	}
	return amqp.CausePermission
}

// answer remembers what is allowed. For a virtual host it also remembers a refusal or a failure, because
// a list in the HTTP API asks once per item.
func (o *Outside) answer(ctx context.Context, q Question) error {
	now := time.Now()
	if o.who.expired(now) {
		return ErrExpired
	}
	o.mu.Lock()
	last, known := o.answers[q]
	failure, failing := o.failure, now.Sub(o.failedAt) < Remembered
	o.mu.Unlock()
	granted := known && last.err == nil && now.Sub(last.at) < outageGrace
	switch {
	case known && now.Sub(last.at) < Remembered, granted && failing:
		return last.err
	case q.Kind == "" && failing && errors.Is(failure, context.DeadlineExceeded): // a list waits once, not per virtual host
		return failure
	}
	err := o.source.allows(ctx, &o.who, q)
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil && !errors.Is(err, ErrRefused) {
		if o.failure, o.failedAt = err, time.Now(); granted {
			return nil
		}
	}
	if delete(o.answers, q); err != nil && q.Kind != "" {
		return err
	}
	if o.answers == nil || o.size > maxRemembered {
		o.answers, o.size = map[Question]remembered{}, 0
	}
	if o.answers[q] = (remembered{err, now}); !known {
		o.size += answerSize + len(q.Name) + len(q.Key)
	}
	return err
}

// Forget drops the remembered answers.
func (o *Outside) Forget() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.answers, o.failedAt = nil, time.Time{}
}

// Renew returns the user with the rights of a new token. ok is false if the rights do not come from a
// token, in which case a new secret changes nothing. o may be nil.
func (o *Outside) Renew(ctx context.Context, token string) (user User, ok bool, err error) {
	if !o.Decides() || !o.source.Service.Tokens {
		return User{}, false, nil
	}
	who, err := o.source.login(ctx, Claim{Credentials: Credentials{User: o.who.Name, Password: token}})
	switch {
	case err != nil:
	case who.expired(time.Now()):
		err = ErrExpired
	case who.Name != o.who.Name:
		err = errors.New("the token is of another user")
	}
	return User{Name: who.Name, Tags: who.Tags, Outside: &Outside{who: who, source: o.source, byToken: o.byToken}}, true, err
}

// exported is an Outside on its way to another node. Fields may be added but not renamed.
type exported struct {
	Who     Identity
	Source  string
	ByToken bool
}

// Export encodes the login for Chain.Import on any node. The result may contain a password.
func (o *Outside) Export() []byte {
	var b bytes.Buffer
	_ = gob.NewEncoder(&b).Encode(exported{o.who, o.source.name(), o.byToken}) // texts and a time always encode
	return b.Bytes()
}

// Import decodes the result of Export, which it trusts. It returns false if the chain lacks the backend.
func (c Chain) Import(encoded []byte) (*Outside, bool) {
	var e exported
	if gob.NewDecoder(bytes.NewReader(encoded)).Decode(&e) != nil {
		return nil, false
	}
	for _, step := range c {
		if step.Authz.name() == e.Source {
			return &Outside{who: e.Who, source: step.Authz, byToken: e.ByToken}, true
		}
	}
	return nil, false
}

package auth

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"amqpd/internal/plumbing/steady"
)

// Backend is a source of users outside the cluster, such as a directory. Its methods must be safe for
// concurrent use and return soon after ctx ends. No error may contain a password or a token.
type Backend interface {
	// Login identifies a user. The error wraps ErrRefused if the backend says no; any other error means
	// that it could not answer.
	Login(ctx context.Context, claim Claim) (Identity, error)
	// Allows answers a question about a user whom Login has identified, on this node or another.
	Allows(ctx context.Context, who *Identity, q Question) (bool, error)
}

// Claim is what a client presents to a Backend. If Proven is set, a certificate or another backend has
// authenticated the user already.
type Claim struct {
	Credentials
	ClientID   string // of an MQTT client; otherwise ""
	Vhost      string // where the client is going, if it says so with its credentials
	SecondStep bool   // another backend has authenticated the user, and this one only decides the rights
}

// Identity is what a Backend knows of a user.
type Identity struct {
	Name    string
	Tags    []string
	Expires time.Time // when all rights end; zero for never
	State   []string  // for the backend's Allows; may hold a password
}

// expired reports whether the user's rights have ended.
func (i *Identity) expired(now time.Time) bool { return !i.Expires.IsZero() && !now.Before(i.Expires) }

// Topic is the Kind of a Question about a routing key.
const Topic Kind = "topic"

// Question asks for access to a virtual host if Kind is "", and otherwise to a resource in it.
type Question struct {
	Vhost    string
	Kind     Kind
	Access   Access
	Name     string // of the queue or exchange
	Key      string // the routing key, for Topic
	ClientID string // of an MQTT client; otherwise ""
	Address  string // the client's IP address, in a question about a virtual host
}

// Service is a Backend with a time limit, counters and a log. It is safe for concurrent use.
type Service struct {
	Name    string // in logs and metrics; the same on all nodes
	Backend Backend
	Timeout time.Duration // for each request
	Tokens  bool          // its passwords are tokens, which name their user and can be replaced
	Log     *slog.Logger
	// Turns has a place for each request that may be under way, so that a burst of logins does not overrun
	// the backend. A request that takes over slowAnswer gives up its place. nil means no limit.
	Turns chan struct{}

	allowed, refused, failed atomic.Uint64
	waited                   atomic.Int64 // nanoseconds
	warnedAt                 atomic.Int64 // unix nanoseconds
}

const (
	warnEvery  = 10 * time.Second // at most one log line per Service in this time
	slowAnswer = time.Second      // an answer that takes longer is logged
)

// ServiceCounts describes the requests to one Service since the node started.
type ServiceCounts struct {
	Name                     string
	Allowed, Refused, Failed uint64
	Waited                   time.Duration
}

func (s *Service) counts() ServiceCounts {
	return ServiceCounts{s.Name, s.allowed.Load(), s.refused.Load(), s.failed.Load(), time.Duration(s.waited.Load())}
}

// ask makes one request, which returns nil, a refusal or a failure.
func (s *Service) ask(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	began := time.Now()
	err := s.inTurn(ctx, request)
	took := time.Since(began)
	s.waited.Add(int64(took))
	switch {
	case err == nil:
		s.allowed.Add(1)
	case errors.Is(err, ErrRefused):
		s.refused.Add(1)
	default:
		s.warn("a login backend does not answer", slog.Any("error", err), slog.Uint64("failures", s.failed.Add(1)))
		return err
	}
	if took > slowAnswer {
		s.warn("a login backend is slow", slog.Duration("took", took))
	}
	return err
}

// inTurn makes a request when Turns has a place for it.
func (s *Service) inTurn(ctx context.Context, request func(context.Context) error) error {
	if s.Turns == nil {
		return request(ctx)
	}
	select {
	case s.Turns <- struct{}{}:
	case <-ctx.Done():
		return fmt.Errorf("waiting behind other requests: %w", ctx.Err())
	}
	slow := time.AfterFunc(slowAnswer, func() { <-s.Turns })
	err := request(ctx)
	if slow.Stop() {
		<-s.Turns
	}
	return err
}

// warn logs a line, unless it has done so within warnEvery.
func (s *Service) warn(text string, attributes ...any) {
	now, last := steady.Now().UnixNano(), s.warnedAt.Load()
	if s.Log != nil && now-last >= int64(warnEvery) && s.warnedAt.CompareAndSwap(last, now) {
		s.Log.With(slog.String("backend", s.Name)).Warn(text, attributes...)
	}
}

// Source is a Service as a chain uses it. The zero value stands for the cluster's own users.
type Source struct {
	Service *Service
	Answers *Answers // nil: every request reaches the Service
}

func (s Source) internal() bool { return s.Service == nil }

// name identifies the source to other nodes.
func (s Source) name() string {
	switch {
	case s.internal():
		return "internal"
	case s.Answers != nil:
		return "cached " + s.Service.Name
	}
	return s.Service.Name
}

func (s Source) login(ctx context.Context, claim Claim) (Identity, error) {
	return s.Answers.get(ctx, []any{s.Service.Name, claim}, func() (who Identity, err error) {
		err = s.Service.ask(ctx, func(ctx context.Context) (err error) {
			who, err = s.Service.Backend.Login(ctx, claim)
			return err
		})
		return who, err
	})
}

// allows returns nil, ErrRefused or the backend's failure.
func (s Source) allows(ctx context.Context, who *Identity, q Question) error {
	_, err := s.Answers.get(ctx, []any{s.Service.Name, who.Name, who.Tags, who.State, q}, func() (Identity, error) {
		return Identity{}, s.Service.ask(ctx, func(ctx context.Context) error {
			yes, err := s.Service.Backend.Allows(ctx, who, q)
			if err == nil && !yes {
				return ErrRefused
			}
			return err
		})
	})
	return err
}

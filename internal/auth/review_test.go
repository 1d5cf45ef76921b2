package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// scriptedBackend answers questions with a function, which gets the number of earlier ones.
type scriptedBackend struct {
	Backend
	answer func(ctx context.Context, earlier int) (bool, error)

	mu    sync.Mutex
	asked []time.Time
}

func (b *scriptedBackend) Allows(ctx context.Context, _ *Identity, _ Question) (bool, error) {
	b.mu.Lock()
	earlier := len(b.asked)
	b.asked = append(b.asked, time.Now())
	b.mu.Unlock()
	return b.answer(ctx, earlier)
}

func allowAll(context.Context, int) (bool, error) { return true, nil }

func reading(queue int) Question {
	return Question{Vhost: "/", Kind: Queue, Access: Read, Name: fmt.Sprint(queue)}
}

func TestReview_RevokesOnlyAfterTwoRefusals(t *testing.T) {
	for script, want := range map[string]int{"y": 0, "e": 0, "h": 0, "ny": 0, "ne": 0, "nh": 0, "nn": 2} {
		synctest.Test(t, func(t *testing.T) {
			backend := &scriptedBackend{answer: func(ctx context.Context, earlier int) (bool, error) {
				switch script[earlier] {
				case 'e':
					return false, errors.New("the status is 500")
				case 'h':
					<-ctx.Done()
					return false, ctx.Err()
				}
				return script[earlier] == 'y', nil
			}}
			source := sourceWith(backend)
			var review Review
			revoked := 0
			for range 2 {
				review.Add(&Outside{who: Identity{Name: "ann"}, source: source}, reading(1), func(error) { revoked++ })
			}
			review.Run(t.Context(), time.Hour)
			if revoked != want || len(backend.asked) != len(script) {
				t.Fatalf("%s: %d questions have revoked %d", script, len(backend.asked), revoked)
			}
			if len(script) == 2 && backend.asked[1].Sub(backend.asked[0]) != time.Hour {
				t.Errorf("%s: asked at %v", script, backend.asked)
			}
		})
	}
}

// A directory locks a user out after a few attempts with an old password.
func TestReview_LeavesALoginAloneWhosePasswordHasChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := &scriptedBackend{answer: func(context.Context, int) (bool, error) { return false, ErrStaleLogin }}
		source := sourceWith(backend)
		logins := []*Outside{{source: source}, {source: source}, {source: source}}
		for range 3 {
			var review Review
			for i, login := range logins {
				review.Add(login, reading(i), func(error) { t.Error("a new password has ended a consumer") })
			}
			review.Run(t.Context(), time.Second)
		}
		if len(backend.asked) != 1 {
			t.Errorf("the old password was tried %d times", len(backend.asked))
		}
	})
}

func TestReview_KeepsLoginsApartThatABackendCanTellApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		backend := &scriptedBackend{answer: allowAll}
		source := sourceWith(backend)
		logins := []Identity{{Name: "ann"}, {Name: "bob"}, {Name: "ann", Tags: []string{"a"}}, {Name: "ann", State: []string{"a"}}}
		var review Review
		for _, who := range slices.Repeat(logins, 3) {
			review.Add(&Outside{who: who, source: source}, reading(1), nil)
		}
		review.Run(t.Context(), 0)
		if len(backend.asked) != len(logins) {
			t.Errorf("asked %d questions", len(backend.asked))
		}
	})
}

func TestReview_SpreadsItsQuestions(t *testing.T) {
	for questions, pause := range map[int]time.Duration{10: 3 * time.Second, 4000: reviewPause} {
		synctest.Test(t, func(t *testing.T) {
			backend := &scriptedBackend{answer: allowAll}
			login := &Outside{source: sourceWith(backend)}
			var review Review
			for i := range questions {
				review.Add(login, reading(i), nil)
			}
			began := time.Now()
			review.Run(t.Context(), 0)
			if len(backend.asked) != questions {
				t.Fatalf("asked %d of %d questions", len(backend.asked), questions)
			}
			for i, at := range backend.asked {
				if at.Sub(began) != time.Duration(i)*pause {
					t.Fatalf("question %d of %d came after %v", i, questions, at.Sub(began))
				}
			}
		})
	}
}

func TestReview_LimitsItsRequestsAndStopsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var waiting atomic.Int64
		login := &Outside{source: sourceWith(&scriptedBackend{answer: func(ctx context.Context, _ int) (bool, error) {
			waiting.Add(1)
			<-ctx.Done()
			return false, ctx.Err()
		}})}
		var review Review
		for i := range 1000 {
			review.Add(login, reading(i), nil)
		}
		const limit = 10 * time.Second // within the timeout of the first requests
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		time.AfterFunc(limit-time.Second, func() {
			if waiting.Load() != reviewRequests {
				t.Errorf("%d requests are under way", waiting.Load())
			}
		})
		began := time.Now()
		review.Run(ctx, time.Hour)
		if took := time.Since(began); took != limit {
			t.Errorf("it ended after %v", took)
		}
	})
}

func TestChain_NeedsReviewOnlyIfABackendCanChangeItsMind(t *testing.T) {
	web, tokens := sourceWith(nil), Source{Service: &Service{Tokens: true}}
	for step, want := range map[Step]bool{{}: false, {tokens, tokens}: false, {Authn: web}: false, {web, web}: true, {tokens, web}: true} {
		if (Chain{{}, step}).NeedsReview() != want || (&Outside{source: step.Authz}).NeedsReview() != want {
			t.Errorf("%+v: want %t", step, want)
		}
	}
}

package auth

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// oneUser is a Directory with the user ann, whose password is "own".
type oneUser struct{ Directory }

func (oneUser) User(name string) (User, bool) {
	algorithm, hash, _ := HashPassword("rabbit_password_hashing_sha256", "own")
	return User{Name: name, PasswordHash: hash, HashingAlgorithm: algorithm, Tags: []string{"monitoring"}}, name == "ann"
}

// slowBackend takes delay to accept the password "far", and allows everything.
type slowBackend struct {
	delay time.Duration
	hangs bool // questions about rights get no answer
	asked atomic.Int64
}

func (b *slowBackend) Login(ctx context.Context, c Claim) (Identity, error) {
	b.asked.Add(1)
	select {
	case <-time.After(b.delay):
	case <-ctx.Done():
		return Identity{}, ctx.Err()
	}
	if c.Password != "far" && !c.Proven {
		return Identity{}, ErrRefused
	}
	return Identity{Name: c.User, Tags: []string{"management"}}, nil
}

func (b *slowBackend) Allows(ctx context.Context, _ *Identity, _ Question) (bool, error) {
	if b.asked.Add(1); b.hangs {
		<-ctx.Done()
		return false, ctx.Err()
	}
	return true, nil
}

func sourceWith(b Backend) Source {
	return Source{Service: &Service{Name: "far", Backend: b, Timeout: 15 * time.Second}}
}

func loginOn(chain Chain, user, password string) (User, error) {
	r := Request{Peer: net.IPv4(192, 0, 2, 1), StepTimeout: 8 * time.Second}
	r.User, r.Password = user, password
	return NewAuthenticator(oneUser{}, Options{}).LoginThrough(context.Background(), chain, r)
}

func TestChain_Steps(t *testing.T) {
	far := sourceWith(&slowBackend{})
	for i, c := range []struct {
		chain                Chain
		user, password, tags string // no tags means refused
		decides              bool
	}{
		{Chain{{}, {far, far}}, "ann", "own", "monitoring", false},
		{Chain{{}, {far, far}}, "ann", "far", "management", true},
		{Chain{{far, far}}, "ann", "own", "", false},
		{Chain{{far, far}}, "guest", "far", "", false},
		{Chain{{Authn: far}}, "ann", "far", "management monitoring", false},
		{Chain{{Authn: far}}, "bob", "far", "", false},
		{Chain{{Authz: far}}, "ann", "own", "monitoring management", true},
		{Chain{{Authz: far}}, "ann", "far", "", false},
	} {
		u, err := loginOn(c.chain, c.user, c.password)
		if (err != nil) != (c.tags == "") || !slices.Equal(u.Tags, strings.Fields(c.tags)) || u.Outside.Decides() != c.decides {
			t.Errorf("case %d: %+v, %v", i, u, err)
		}
	}
}

func TestChain_HangingBackendLeavesTimeAndLogsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		far, began := sourceWith(&slowBackend{delay: time.Hour}), time.Now()
		far.Service.Log = slog.New(slog.NewTextHandler(&log, nil))
		for range 2 {
			if _, err := loginOn(Chain{{far, far}, {}}, "ann", "own"); err != nil {
				t.Error(err)
			}
		}
		if took := time.Since(began); took != 16*time.Second || strings.Count(log.String(), "\n") != 1 || far.Service.counts().Failed != 2 {
			t.Errorf("took %v, logged %s", took, &log)
		}
	})
}

func TestAnswers_ShareAndExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for refusals, want := range map[bool]int64{false: 4, true: 3} {
			b := &slowBackend{delay: time.Second}
			far := sourceWith(b)
			far.Answers = NewAnswers(15*time.Second, refusals)
			try := func(password string, want error) {
				if _, err := loginOn(Chain{{far, far}}, "bob", password); !errors.Is(err, want) {
					t.Errorf("%s: %v", password, err)
				}
			}
			var all sync.WaitGroup
			for range 20 {
				all.Go(func() { try("far", nil) })
			}
			all.Wait()
			try("wrong", ErrRefused)
			try("wrong", ErrRefused)
			try("far", nil)
			time.Sleep(15 * time.Second)
			if try("far", nil); b.asked.Load() != want {
				t.Errorf("with refusals %v: %d requests", refusals, b.asked.Load())
			}
		}
	})
}

func TestOutside_RemembersForAMinuteAndTravels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &slowBackend{}
		far := sourceWith(b)
		u, _ := loginOn(Chain{{far, far}}, "bob", "far")
		if _, ok := (Chain{{}}).Import(u.Outside.Export()); ok {
			t.Error("a chain without the backend accepts its login")
		}
		o, _ := Chain{{}, {far, far}}.Import(u.Outside.Export())
		for range 90 {
			if err := o.Check(t.Context(), Question{Kind: Queue, Name: "q"}); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		if b.asked.Load() != 3 {
			t.Errorf("%d requests, want the login and one a minute", b.asked.Load())
		}
	})
}

func TestOutside_OutlastsAShortOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &slowBackend{}
		far := sourceWith(b)
		u, _ := loginOn(Chain{{far, far}}, "bob", "far")
		allowed := func(q Question) bool { return u.Outside.Check(t.Context(), q) == nil }
		first, second := Question{Kind: Queue, Name: "1"}, Question{Kind: Queue, Name: "2"}
		if !allowed(first) || !allowed(second) {
			t.Fatal("refused")
		}
		b.hangs = true
		time.Sleep(Remembered)
		began := time.Now()
		if !allowed(first) || !allowed(second) || allowed(Question{Vhost: "a"}) || allowed(Question{Vhost: "b"}) || time.Since(began) != far.Service.Timeout {
			t.Errorf("want the old answers and no new one, after one timeout; took %v", time.Since(began))
		}
		if time.Sleep(outageGrace); allowed(first) {
			t.Error("access outlasts a long outage")
		}
	})
}

func TestCachesAreBounded(t *testing.T) {
	far := sourceWith(&slowBackend{})
	far.Answers = NewAnswers(time.Hour, true)
	u, _ := loginOn(Chain{{far, far}}, "bob", "far")
	for i := range maxAnswers + 10 {
		if err := u.Outside.Check(t.Context(), Question{Kind: Topic, Key: strconv.Itoa(i)}); err != nil {
			t.Fatal(err)
		}
		if len(far.Answers.byKey) > maxAnswers || len(u.Outside.answers) > maxRemembered/answerSize+1 {
			t.Fatalf("%d cached and %d remembered answers", len(far.Answers.byKey), len(u.Outside.answers))
		}
	}
}

// bearerBackend takes every token for one of bob.
type bearerBackend struct{ Backend }

func (bearerBackend) Login(_ context.Context, c Claim) (Identity, error) {
	if !strings.HasPrefix(c.Password, "eyJ") {
		return Identity{}, ErrRefused
	}
	return Identity{Name: "bob"}, nil
}

// A token that comes with the name of an internal user neither counts as a guess nor excuses one.
func TestChain_TokensAndThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, tokens := NewAuthenticator(oneUser{}, Options{}), sourceWith(bearerBackend{})
		tokens.Service.Tokens = true
		r := Request{Peer: net.IPv4(192, 0, 2, 1)}
		try := func(password string) error {
			r.User, r.Password = "ann", password
			_, err := a.LoginThrough(t.Context(), Chain{{}, {tokens, tokens}}, r)
			return err
		}
		for i := range 20 {
			if err := try("eyJ.a." + strconv.Itoa(i)); err != nil || a.hashed.Load() != 0 {
				t.Fatalf("%v, after %d hashes", err, a.hashed.Load())
			}
		}
		for i := 0; !a.throttle.blocked(r.Peer, "ann"); i++ {
			if try(strconv.Itoa(i)) == nil || i > 100 {
				t.Fatal("guessing is not stopped")
			}
		}
		if err := try("eyJ.a.b"); err != nil || !a.throttle.blocked(r.Peer, "ann") {
			t.Errorf("a token of bob has lifted the block on ann, or: %v", err)
		}
	})
}

func TestService_TakesTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for delay, want := range map[time.Duration]time.Duration{100 * time.Millisecond: 300 * time.Millisecond, 10 * time.Second: 10*time.Second + 2*slowAnswer} {
			far, began := sourceWith(&slowBackend{delay: delay}), time.Now()
			far.Service.Turns = make(chan struct{}, 2)
			var all sync.WaitGroup
			for range 6 {
				all.Go(func() { _, _ = loginOn(Chain{{far, far}}, "bob", "far") })
			}
			if all.Wait(); time.Since(began) != want || far.Service.counts().Allowed != 6 || len(far.Service.Turns) != 0 {
				t.Errorf("six requests of %v took %v: %+v", delay, time.Since(began), far.Service.counts())
			}
		}
	})
}

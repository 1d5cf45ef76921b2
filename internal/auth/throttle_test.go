package auth

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// newTestAuthenticator returns an authenticator with the users u0 to u99, whose password is "right".
func newTestAuthenticator(t *testing.T) *Authenticator {
	t.Helper()
	d := &directory{}
	for i := range 100 {
		d.put(t, fmt.Sprint("u", i), "right", fast)
	}
	return NewAuthenticator(d, Options{})
}

// expect attempts a login and fails the test unless the result is want.
func expect(t *testing.T, a *Authenticator, user, password string, peer net.IP, want error) {
	t.Helper()
	if _, err := a.LoginPassword(user, password, peer); !errors.Is(err, want) || (err == nil) != (want == nil) {
		t.Errorf("%s with %q from %v: %v; want %v", user, password, peer, err, want)
	}
}

// Clients behind one address repeat a wrong password or the name of a deleted user. No other client is
// affected, even one with the same user name.
func TestThrottle_RepeatedPasswordBlocksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestAuthenticator(t)
		begin := time.Now()
		for range 500 {
			expect(t, a, "u1", "wrong", far, ErrRefused)
			expect(t, a, "u2", "outdated", far, ErrRefused)
			expect(t, a, "gone", "right", far, ErrRefused)
		}
		if n := a.hashed.Load(); n != 3 {
			t.Errorf("%d hashes for three wrong passwords", n)
		}
		expect(t, a, "u1", "right", far, nil)
		expect(t, a, "u3", "right", far, nil)
		if took := time.Since(begin); took > 0 {
			t.Errorf("it took %v", took)
		}
	})
}

func TestThrottle_OneUserIsGuessed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestAuthenticator(t)
		expect(t, a, "u2", "right", far, nil)
		tries := 0
		guess := func(want error) {
			t.Helper()
			tries++
			expect(t, a, "u1", fmt.Sprint("guess ", tries), far, want)
		}
		for range freeFailures {
			guess(ErrRefused)
		}
		hashed := a.hashed.Load()
		guess(ErrThrottled)
		expect(t, a, "u1", "right", far, ErrThrottled)
		if n := a.hashed.Load(); n != hashed {
			t.Errorf("%d passwords of a blocked user were checked", n-hashed)
		}
		expect(t, a, "u2", "right", far, nil)
		expect(t, a, "u3", "right", far, nil)
		expect(t, a, "u1", "other guess", net.ParseIP("192.0.2.2"), ErrRefused)
		time.Sleep(firstBlock)
		guess(ErrRefused)
		time.Sleep(firstBlock)
		guess(ErrThrottled) // twice as long now
		time.Sleep(firstBlock)
		expect(t, a, "u1", "right", far, nil)
		guess(ErrRefused) // the failure count was reset
	})
}

// An attacker tries many users from one address over many connections. Legitimate clients at that
// address still log in, and few guesses are checked.
func TestThrottle_ManyUsersAreGuessed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := newTestAuthenticator(t)
		const long, guessers = time.Minute, 20
		var over atomic.Bool
		for g := range guessers {
			go func() {
				for i := 0; !over.Load(); i++ {
					_, _ = a.LoginPassword(fmt.Sprint("u", (g+i)%90), fmt.Sprint("guess ", g, i), far)
					time.Sleep(20 * time.Millisecond)
				}
			}()
		}
		for i := range 10 {
			time.Sleep(long / 10)
			begin := time.Now()
			expect(t, a, fmt.Sprint("u", 90+i), "right", far, nil)
			if took := time.Since(begin); took > 3*time.Second {
				t.Errorf("a right login took %v", took)
			}
		}
		over.Store(true)
		time.Sleep(time.Minute) // until no login is waiting
		// Without throttling there would be 60,000. The count includes logins that were still waiting
		// at the end.
		if n, most := a.hashed.Load(), int64(freeGuesses+long/guessInterval)*3/2; n > most {
			t.Errorf("%d passwords were checked in %v; want %d at most", n, long, most)
		}
	})
}

func TestThrottle_Limits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := newThrottle()
		fail := func(peer net.IP, n int) {
			for range n {
				th.failed(peer, "u")
			}
		}
		fail(loopback, 1000)
		fail(nil, 1000)
		if len(th.pairs)+len(th.sources) != 0 || th.blocked(loopback, "u") || th.guessing(nil) {
			t.Error("loopback is throttled")
		}
		fail(far, 1000)
		time.Sleep(lastBlock - 1)
		if !th.blocked(far, "u") {
			t.Error("the block is shorter than the maximum")
		}
		time.Sleep(time.Nanosecond)
		if th.blocked(far, "u") {
			t.Error("the block is longer than the maximum")
		}
		fail(net.ParseIP("2001:db8::1"), freeFailures)
		if !th.blocked(net.ParseIP("2001:db8::2"), "u") || th.blocked(net.ParseIP("2001:db8:0:1::1"), "u") {
			t.Error("IPv6 is not counted by networks of 64 bits")
		}
		time.Sleep(forgetAfter + 1)
		fail(far, 1)
		if th.blocked(far, "u") || th.guessing(far) {
			t.Error("old failures are not forgotten")
		}
		for i := range maxFailing + 100 {
			th.failed(net.IPv4(10, byte(i>>16), byte(i>>8), byte(i)), fmt.Sprint(i))
		}
		if len(th.sources) > maxFailing || len(th.pairs) > maxFailing {
			t.Errorf("%d addresses and %d pairs remembered", len(th.sources), len(th.pairs))
		}
	})
}

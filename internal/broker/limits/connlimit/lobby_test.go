package connlimit

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestLobby_LimitsEachUser(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Lobby
		lasts := func(user string, want time.Duration) *time.Timer {
			t.Helper()
			began, timer := time.Now(), time.NewTimer(time.Second)
			l.Enter(user, timer, 1)
			<-timer.C
			if got := time.Since(began); got != want {
				t.Errorf("%s has %v, want %v", user, got, want)
			}
			return timer
		}
		first := lasts("a", lobbyTimeout)
		l.Leave("a", lasts("a", time.Second))
		lasts("a", time.Second)
		lasts("b", lobbyTimeout)
		l.Leave("a", first)
		lasts("a", lobbyTimeout)
	})
}

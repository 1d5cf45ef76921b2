package connlimit

import (
	"slices"
	"sync"
	"time"
)

const (
	// lobbyTimeout is how long a connection may stay in the Lobby.
	lobbyTimeout = time.Hour
	// lobbySize limits a user's connections in the Lobby.
	lobbySize = 256
)

// Lobby holds the connections that have logged in, and open only when their application first uses them. No other limit
// counts those. A connection is known by the timer that ends its handshake. The zero value is ready.
type Lobby struct {
	mu sync.Mutex
	of map[string][]*time.Timer // by user
}

// Enter postpones a timer, unless the user has lobbySize or most connections in the lobby already.
func (l *Lobby) Enter(user string, handshake *time.Timer, most int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.of == nil {
		l.of = map[string][]*time.Timer{}
	}
	if int64(len(l.of[user])) < min(most, lobbySize) {
		l.of[user] = append(l.of[user], handshake)
		handshake.Reset(lobbyTimeout)
	}
}

// Leave stops a timer, and frees its place if it has one.
func (l *Lobby) Leave(user string, handshake *time.Timer) {
	handshake.Stop()
	l.mu.Lock()
	defer l.mu.Unlock()
	rest := slices.DeleteFunc(l.of[user], func(t *time.Timer) bool { return t == handshake })
	if len(rest) == 0 {
		delete(l.of, user)
	} else {
		l.of[user] = rest
	}
}

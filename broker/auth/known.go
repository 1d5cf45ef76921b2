package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"runtime"
	"sync"
)

// maxKnown bounds the logins that a memory holds, 32 bytes each. When it is
// reached the memory starts afresh: a broker with more users than this works out
// some hashes again.
const maxKnown = 4096

// knownLogins remembers logins whose password was checked, as a keyed digest over
// name, password and stored hash. A changed password, and a deleted user, therefore
// stop matching by themselves; a core dump or a swapped page shows nothing that can
// be tried offline without the key beside it.
type knownLogins struct {
	key [32]byte // random, new in every process

	mu      sync.RWMutex
	digests map[[sha256.Size]byte]struct{}
}

func newKnownLogins() *knownLogins {
	k := &knownLogins{digests: map[[sha256.Size]byte]struct{}{}}
	copy(k.key[:], randomOctets(len(k.key)))
	return k
}

// digest covers each part with its length, so that parts cannot run together.
func (k *knownLogins) digest(u User, password string) (sum [sha256.Size]byte) {
	mac := hmac.New(sha256.New, k.key[:])
	for _, part := range []string{u.Name, u.HashingAlgorithm, u.PasswordHash, password} {
		var length [8]byte
		binary.BigEndian.PutUint64(length[:], uint64(len(part)))
		mac.Write(length[:])
		mac.Write([]byte(part))
	}
	mac.Sum(sum[:0])
	return sum
}

// has reports whether the login was added.
func (k *knownLogins) has(u User, password string) bool {
	digest := k.digest(u, password)
	k.mu.RLock()
	defer k.mu.RUnlock()
	_, known := k.digests[digest]
	return known
}

// add remembers a login.
func (k *knownLogins) add(u User, password string) {
	digest := k.digest(u, password)
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.digests) >= maxKnown {
		clear(k.digests)
	}
	k.digests[digest] = struct{}{}
}

// nobody is a user with a hash that no password fits.
var nobody = sync.OnceValue(func() User {
	algorithm, hash, err := HashPassword(DefaultHashing, string(randomOctets(32)))
	if err != nil {
		panic("BUG: the default hash cannot be made: " + err.Error())
	}
	return User{PasswordHash: hash, HashingAlgorithm: algorithm}
})

// hashSlots is how many slow hashes may run at a time: half of the processors,
// so that a storm of logins leaves the rest to messages.
func hashSlots() int { return max(1, runtime.GOMAXPROCS(0)/2) }

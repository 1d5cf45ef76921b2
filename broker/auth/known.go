package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"runtime"
	"sync"
)

// maxKnown is the capacity of a knownLogins cache, whose entries take 32 bytes each. A full cache is
// cleared, so a broker with more users recomputes some hashes.
const maxKnown = 4096

// knownLogins caches password checks, each as an HMAC of the user name, the password and the stored
// hash. An entry therefore stops matching when the password changes or the user is deleted. An entry
// in a core dump or swap file cannot be attacked offline without the key.
type knownLogins struct {
	key [32]byte // random for each process

	mu      sync.RWMutex
	digests map[[sha256.Size]byte]struct{}
}

func newKnownLogins() *knownLogins {
	k := &knownLogins{digests: map[[sha256.Size]byte]struct{}{}}
	copy(k.key[:], randomBytes(len(k.key)))
	return k
}

// digest returns the cache key for a login. Each part is prefixed with its length, so that the
// boundaries are unambiguous.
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

// add caches a login.
func (k *knownLogins) add(u User, password string) {
	digest := k.digest(u, password)
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(k.digests) >= maxKnown {
		clear(k.digests)
	}
	k.digests[digest] = struct{}{}
}

// dummyUser returns a user whose hash matches no password.
var dummyUser = sync.OnceValue(func() User {
	algorithm, hash, err := HashPassword(DefaultHashing, string(randomBytes(32)))
	if err != nil {
		panic("BUG: the default hash cannot be made: " + err.Error())
	}
	return User{PasswordHash: hash, HashingAlgorithm: algorithm}
})

// hashSlots returns the number of password hashes that may be computed concurrently. It is half of the
// CPUs, so that a login storm leaves the rest for messages.
func hashSlots() int { return max(1, runtime.GOMAXPROCS(0)/2) }

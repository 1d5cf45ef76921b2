package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"strings"
	"sync"
)

// maxKnown is the capacity of a knownLogins cache, whose entries take 32 bytes each. In a full cache a
// new entry replaces an arbitrary one.
const maxKnown = 16 << 10

// loginKey turns a password check into an HMAC of the user name, the password and the stored
// hash. A cache entry therefore stops matching when the password changes or the user is deleted. An entry
// in a core dump or swap file cannot be attacked offline without the key.
type loginKey [32]byte

func newLoginKey() loginKey { return loginKey(randomBytes(len(loginKey{}))) }

// knownLogins is a bounded set of password checks.
type knownLogins struct {
	loginKey

	mu      sync.RWMutex
	digests map[[sha256.Size]byte]struct{}
}

func newKnownLogins() *knownLogins {
	return &knownLogins{loginKey: newLoginKey(), digests: map[[sha256.Size]byte]struct{}{}}
}

// digest returns the cache key for a login. Each part is prefixed with its length, so that the
// boundaries are unambiguous.
func (k *loginKey) digest(u User, password string) (sum [sha256.Size]byte) {
	mac := hmac.New(sha256.New, k[:])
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
	for other := range k.digests {
		if len(k.digests) < maxKnown {
			break
		}
		delete(k.digests, other)
	}
	k.digests[digest] = struct{}{}
}

// rightLogins holds the last right password of each user, so no number of users displaces an entry.
type rightLogins struct {
	loginKey
	directory Directory

	mu      sync.RWMutex
	byUser  map[string][sha256.Size]byte
	pruneAt int // the size at which deleted users are next removed
}

func newRightLogins(directory Directory) *rightLogins {
	return &rightLogins{loginKey: newLoginKey(), directory: directory, byUser: map[string][sha256.Size]byte{}}
}

func (r *rightLogins) has(u User, password string) bool {
	digest := r.digest(u, password)
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.byUser[u.Name] == digest
}

func (r *rightLogins) add(u User, password string) {
	digest := r.digest(u, password)
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.byUser) >= r.pruneAt {
		maps.DeleteFunc(r.byUser, func(name string, _ [sha256.Size]byte) bool {
			_, exists := r.directory.User(name)
			return !exists
		})
		r.pruneAt = 2 * len(r.byUser)
	}
	r.byUser[strings.Clone(u.Name)] = digest // the name may share its memory with the password
}

// dummyUser returns a user whose hash matches no password.
var dummyUser = sync.OnceValue(func() User {
	algorithm, hash, err := HashPassword(DefaultHashing, string(randomBytes(32)))
	if err != nil {
		panic("BUG: the default hash cannot be made: " + err.Error())
	}
	return User{PasswordHash: hash, HashingAlgorithm: algorithm}
})

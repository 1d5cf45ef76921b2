package rabbitmq

import (
	"slices"
	"strconv"
	"strings"
)

// Names of backends, as rabbitmq.conf and Erlang terms have them.
const (
	internalBackend = "internal rabbit_auth_backend_internal"
	cacheBackend    = "cache rabbit_auth_backend_cache"
)

// backendChains are the keys that list who is asked about a login: for clients, and for HTTP.
var backendChains = []string{"auth_backends", "http_dispatch.auth_backends"}

// needsOtherBackend tells whether e makes logins depend on a backend that amqpd lacks.
//
// RabbitMQ asks the backends of a chain in turn, and the first that accepts a user also decides
// what the user may do. If the first is the internal one, every user whom amqpd accepts has the
// same rights there, and the later ones could only let more users in. Any other first backend
// may refuse or restrict a user whom amqpd would accept.
func (c Conf) needsOtherBackend(e Entry) bool {
	for _, chain := range backendChains {
		if e.Key == chain { // an empty list in Erlang terms: nobody logs in, or for HTTP, as clients do
			return chain == backendChains[0]
		}
		if !Match(chain+".*", e.Key) {
			continue
		}
		earlier := func(other Entry) bool { return position(chain, other) < position(chain, e) }
		return !slices.ContainsFunc(c.Find([]string{chain + ".*"}), earlier) && !c.isInternal(e.Value)
	}
	return false
}

// position is the number of an entry's link in its chain.
func position(chain string, e Entry) int {
	number, _, _ := strings.Cut(strings.TrimPrefix(e.Key, chain+"."), ".")
	n, _ := strconv.Atoi(number)
	return n
}

// isInternal tells whether a backend is the internal one, or a cache in front of it.
func (c Conf) isInternal(backend string) bool {
	is := func(names, name string) bool { return slices.Contains(strings.Fields(names), name) }
	if !is(cacheBackend, backend) {
		return is(internalBackend, backend)
	}
	cached := c.Find([]string{"auth_cache.cached_backend", "auth_cache.cached_backend.$what"})
	return !slices.ContainsFunc(cached, func(e Entry) bool { return !is(internalBackend, e.Value) })
}

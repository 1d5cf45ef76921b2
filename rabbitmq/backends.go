package rabbitmq

import (
	"slices"
	"strconv"
	"strings"
)

// Names of backends, in rabbitmq.conf and in Erlang terms.
const (
	internalBackend = "internal rabbit_auth_backend_internal"
	cacheBackend    = "cache rabbit_auth_backend_cache"
)

// backendChains are the keys that list the login backends, for AMQP and for HTTP.
var backendChains = []string{"auth_backends", "http_dispatch.auth_backends"}

// needsOtherBackend reports whether e makes logins depend on a backend that amqpd lacks.
//
// |RabbitMQ tries the backends of a chain in turn, and the first that accepts a user also decides the
// user's permissions. If the first is the internal one, every user that amqpd accepts has the same
// permissions in RabbitMQ, and later backends could only admit more users. Any other first backend may
// refuse or restrict a user that amqpd would accept.
func (c Conf) needsOtherBackend(e Entry) bool {
	for _, chain := range backendChains {
		if e.Key == chain { // an empty Erlang list: for AMQP it refuses everyone, for HTTP it falls back to AMQP's chain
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

// position returns an entry's position in its chain.
func position(chain string, e Entry) int {
	number, _, _ := strings.Cut(strings.TrimPrefix(e.Key, chain+"."), ".")
	n, _ := strconv.Atoi(number)
	return n
}

// isInternal reports whether a backend is the internal one, or a cache in front of it.
func (c Conf) isInternal(backend string) bool {
	is := func(names, name string) bool { return slices.Contains(strings.Fields(names), name) }
	if !is(cacheBackend, backend) {
		return is(internalBackend, backend)
	}
	cached := c.Find([]string{"auth_cache.cached_backend", "auth_cache.cached_backend.$what"})
	return !slices.ContainsFunc(cached, func(e Entry) bool { return !is(internalBackend, e.Value) })
}

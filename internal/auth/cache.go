package auth

import "slices"

// cacheSize is the number of resource decisions, and of topic decisions, that a Cache holds, as in
// RabbitMQ (amqp-behaviour §8).
const cacheSize = 12

// Cache holds the successful permission checks of one connection, so that repeated publishes to an
// exchange are checked only once. Refusals are not cached. The zero value is an empty cache. It is
// not safe for concurrent use.
//
// A revoked permission keeps working until Clear is called, which the broker does when users or
// permissions change.
type Cache struct {
	// ClientID is the value of {client_id} in topic permissions. Set it before the first check.
	ClientID string

	resources ring[resourceKey]
	topics    ring[topicKey]
}

type resourceKey struct {
	access Access
	kind   Kind
	name   string
}

type topicKey struct {
	access        Access
	exchange, key string
}

// Authorize is a cached Authorizer.Authorize. The user and virtual host must be the same in every
// call.
func (c *Cache) Authorize(a *Authorizer, user, vhost string, access Access, kind Kind, name string) error {
	key := resourceKey{access, kind, name}
	if c.resources.has(key) {
		return nil
	}
	if err := a.Authorize(user, vhost, access, kind, name); err != nil {
		return err
	}
	c.resources.add(key)
	return nil
}

// AuthorizeTopic is Authorizer.authorizeTopic with a cache of the keys that were allowed.
func (c *Cache) AuthorizeTopic(a *Authorizer, user, vhost string, access Access, exchange, routingKey string) error {
	key := topicKey{access, exchange, routingKey}
	if c.topics.has(key) {
		return nil
	}
	if err := a.authorizeTopic(user, vhost, c.ClientID, access, exchange, routingKey); err != nil {
		return err
	}
	c.topics.add(key)
	return nil
}

// Clear empties the cache.
func (c *Cache) Clear() { *c = Cache{ClientID: c.ClientID} }

// ring holds the last cacheSize keys added. Its zero value is empty. It grows on demand, because most connections use few.
type ring[K comparable] struct {
	keys   *[]K // nil or not empty; a pointer keeps Cache comparable
	oldest int  // index to overwrite next once the ring is full
	latest int  // index of the key last found or added, which is checked first
}

func (r *ring[K]) has(key K) bool {
	if r.keys == nil {
		return false
	}
	if (*r.keys)[r.latest] == key {
		return true
	}
	i := slices.Index(*r.keys, key)
	if i >= 0 {
		r.latest = i
	}
	return i >= 0
}

func (r *ring[K]) add(key K) {
	switch {
	case r.keys == nil:
		r.keys = &[]K{key}
	case len(*r.keys) < cacheSize:
		*r.keys, r.latest = append(*r.keys, key), len(*r.keys)
	default:
		(*r.keys)[r.oldest], r.latest = key, r.oldest
		r.oldest = (r.oldest + 1) % cacheSize
	}
}

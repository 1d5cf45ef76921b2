package federation

import "amqpd/internal/amqpclient"

// Keys returns the keys of an upstream, and the keys of a member of an upstream set. The caller must not modify them.
func Keys() (upstream, member []amqpclient.Key) { return upstreamKeys, memberKeys }

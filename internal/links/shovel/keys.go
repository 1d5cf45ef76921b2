package shovel

import "amqpd/internal/amqpclient"

// Keys returns the keys of a shovel's parameter, and the keys of its dest-publish-properties. The caller must not modify them.
func Keys() (shovel, properties []amqpclient.Key) { return keys, propertyKeys }

package config

import (
	"math"
	"strings"

	"amqpd/internal/config/parse"
	"amqpd/internal/config/rabbitconf"
)

var retainedRows = []setting{
	{
		key: "mqtt-retained-max-bytes", kind: "size", def: "1GiB",
		changes: immediately,
		doc:     "limit for the retained messages of each virtual host, or 0 for none; a message counts with its topic, routing key, properties and 100 bytes more",
		rabbit:  rabbitKeys{keys: "mqtt.retained_message_store.max_size_bytes", text: rabbitconf.Each(strings.NewReplacer("infinity", "0").Replace)},
		set:     into(func(c *Config) *uint64 { return &c.retainedMaxBytes }, parse.Size(0, math.MaxInt64)),
	},
}

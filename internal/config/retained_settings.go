package config

import (
	"math"

	"amqpd/internal/config/parse"
)

var retainedRows = []setting{
	{
		key: "mqtt-retained-max-bytes", kind: "size", def: "1GiB",
		changes: immediately,
		doc:     "limit for the retained messages of each virtual host, or 0 for none; a message counts with its topic, routing key, properties and 100 bytes more",
		set:     into(func(c *Config) *uint64 { return &c.retainedMaxBytes }, parse.Size(0, math.MaxInt64)),
	},
}

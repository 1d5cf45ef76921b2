package main

import "math"

var retainedRows = []setting{
	{
		key: "mqtt-retained-max-bytes", kind: "size", def: "1GiB",
		changes: immediately,
		doc:     "limit for the retained messages of each virtual host, or 0 for none; a message counts with its topic, routing key, properties and 100 bytes more",
		set:     into(func(c *config) *uint64 { return &c.retainedMaxBytes }, size(0, math.MaxInt64)),
	},
}

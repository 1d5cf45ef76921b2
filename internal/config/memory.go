package config

import (
	"errors"
	"fmt"
	"strconv"

	"amqpd/internal/plumbing/memory"
	"amqpd/internal/plumbing/units"
)

// An empty node needs about EmptyNodeMemory. A smaller memory-limit is a way to test how clients cope
// with an alarm, so it only gets a warning. One below leastMemoryLimit is a size that lacks its unit.
const (
	EmptyNodeMemory  = 32 << 20
	leastMemoryLimit = 1e6
)

// checkMemoryLimit rejects a limit with which no node should start. A running node accepts any, because
// scripts block publishers that way.
func (c *Config) checkMemoryLimit() error {
	if n := c.memoryLimit.bytes; n > 0 && n < leastMemoryLimit {
		n, _ = units.Bytes(c.texts["memory-limit"]) // as it was given
		return fmt.Errorf("%s: %d bytes would block all publishers, as an empty node needs %d MiB; give a unit, as in 512MiB",
			c.sources["memory-limit"], n, EmptyNodeMemory>>20)
	}
	return nil
}

// MemoryBytes returns memory-limit in bytes, or 0 if it is a fraction of an unknown total.
func (c *Config) MemoryBytes() uint64 {
	if c.memoryLimit.bytes > 0 || c.memoryTotal > 0 {
		return c.memoryLimit.of(c.memoryTotal)
	}
	return c.memoryLimit.of(memory.Total())
}

// memoryLimit is the memory-limit setting: a fraction of the available memory, or a number of bytes.
// Exactly one of the two is above 0.
type memoryLimit struct {
	fraction float64 // 0 < fraction <= 1
	bytes    uint64
}

// parseMemoryLimit accepts a fraction up to 1, such as 0.6, or a size, such as 2GiB. As in RabbitMQ, 0 blocks all
// publishers. It becomes one byte, because elsewhere a limit of 0 means none.
func parseMemoryLimit(text string) (memoryLimit, error) {
	if f, err := strconv.ParseFloat(text, 64); err == nil && f > 0 && f <= 1 {
		return memoryLimit{fraction: f}, nil
	}
	n, ok := units.Bytes(text)
	if !ok {
		return memoryLimit{}, errors.New("is neither a fraction such as 0.6 nor a size such as 2GiB")
	}
	return memoryLimit{bytes: max(n, 1)}, nil
}

// of returns the limit in bytes on a machine with total bytes of memory. It returns 0 for a fraction
// of an unknown total.
func (l memoryLimit) of(total uint64) uint64 {
	if l.bytes > 0 {
		return l.bytes
	}
	return uint64(l.fraction * float64(total))
}

package bench

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

// The protocols of producers and consumers. Queues are always declared over 0-9-1.
const (
	protocol091 = "amqp091"
	protocol10  = "amqp10"
)

// Scenario is a load. Its queues are durable, whether or not the messages are persistent.
type Scenario struct {
	Name       string `json:"name"`
	About      string `json:"-"`
	Protocol   string `json:"protocol"`
	Size       int    `json:"size"` // of a body, in bytes
	Rate       int    `json:"rate"` // messages a second from each producer; 0 means as fast as possible
	Producers  int    `json:"producers"`
	Consumers  int    `json:"consumers"`
	Queues     int    `json:"queues"`
	QueueType  string `json:"queue_type"`
	Exchange   string `json:"exchange"` // "default", "fanout" or "topic"
	Persistent bool   `json:"persistent"`
	Confirm    int    `json:"confirm"`           // most unconfirmed messages of a producer; 0 means no confirms
	Prefetch   int    `json:"prefetch"`          // 0 means automatic acknowledgement
	Batch      int    `json:"batch"`             // most messages in one write, and in one acknowledgement
	Pattern    string `json:"pattern,omitempty"` // what a producer waits for instead of a plain confirm; see pattern.go
	Backlog    int    `json:"backlog,omitempty"` // undelivered messages at which the producers pause; 0 means no limit
}

// Scenarios returns the named scenarios. The first is the default.
func Scenarios() []Scenario {
	with := func(name, about string, s Scenario, change func(*Scenario)) Scenario {
		s.Name, s.About = name, about
		change(&s)
		return s
	}
	transient := Scenario{
		Name: "transient", About: "16 bytes, transient, without confirms or acknowledgements",
		Protocol: protocol091, Size: 16, Producers: 1, Consumers: 1, Queues: 1, QueueType: "classic", Exchange: "default", Batch: 200,
	}
	acked := with("acked", "16 bytes, transient, with confirms and acknowledgements", transient, func(s *Scenario) { s.Confirm, s.Prefetch = 5000, 2000 })
	persistent := with("persistent", "16 bytes, persistent, with confirms and acknowledgements", acked, func(s *Scenario) { s.Persistent = true })
	single := with("single", "one confirmed message at a time, with a consumer", persistent, func(s *Scenario) {
		s.Size, s.Confirm, s.Prefetch, s.Batch = 64, 1, 10, 1
	})
	return []Scenario{
		persistent, transient, acked,
		with("1k", "persistent, 1 KB", persistent, func(s *Scenario) { s.Size = 1 << 10 }),
		with("10k", "persistent, 10 KB", persistent, func(s *Scenario) { s.Size, s.Confirm = 10<<10, 1000 }),
		with("large", "transient, 1 MB", transient, func(s *Scenario) { s.Size, s.Confirm = 1<<20, 8 }),
		with("fanout", "transient, to 10 queues", transient, func(s *Scenario) {
			s.Exchange, s.Queues, s.Consumers, s.Confirm = "fanout", 10, 10, 500
		}),
		with("topic", "transient, through 5,000 bindings to 50 queues", transient, func(s *Scenario) {
			s.Exchange, s.Queues, s.Consumers, s.Confirm = "topic", 50, 50, 2000
		}),
		with("rtt", "one persistent confirm at a time", persistent, func(s *Scenario) { s.Size, s.Confirm, s.Consumers = 64, 1, 0 }),
		with("latency", "transient, paced at 2,000 a second", transient, func(s *Scenario) { s.Size, s.Rate = 64, 2000 }),
		with("unbatched", "persistent, with a write for each message and acknowledgement", persistent, func(s *Scenario) { s.Batch = 1 }),
		with("producers", "64 producers and one consumer", acked, func(s *Scenario) { s.Producers, s.Confirm = 64, 100 }),
		with("consumers", "one producer and 64 consumers", acked, func(s *Scenario) { s.Consumers, s.Prefetch = 64, 100 }),
		with("quorum", "persistent, in a quorum queue", persistent, func(s *Scenario) { s.QueueType = "quorum" }),
		with("stream", "persistent, in a stream", persistent, func(s *Scenario) { s.QueueType = "stream" }),
		single,
		with("rpc", "one transient request and its reply at a time", single, func(s *Scenario) { s.Pattern, s.Persistent, s.Prefetch = patternRPC, false, 0 }),
		with("tx", "a transaction for each persistent message", single, func(s *Scenario) { s.Pattern = patternTx }),
		with("connect", "a connection for each confirmed message", single, func(s *Scenario) { s.Pattern = patternConnect }),
		with("prefetch1", "persistent, to 10 consumers with a prefetch of 1", single, func(s *Scenario) {
			s.Confirm, s.Consumers, s.Prefetch, s.Backlog = 100, 10, 1, 1000
		}),
	}
}

const (
	// stampSize is the size of the time at the start of a body.
	stampSize = 8
	// maxEncoded limits the memory of the frames that the producers prepare, in bytes.
	maxEncoded = 1 << 30
)

// Check returns an error in terms of the command's flags if the scenario cannot run.
func (s *Scenario) Check() error {
	for _, limit := range []struct {
		flag               string
		value, least, most int
	}{
		{"size", s.Size, stampSize, 512 << 20}, {"rate", s.Rate, 0, 1e9}, {"producers", s.Producers, 1, 1e6}, {"consumers", s.Consumers, 0, 1e6},
		{"queues", s.Queues, 1, 1e6}, {"confirm", s.Confirm, 0, 1e6}, {"prefetch", s.Prefetch, 0, math.MaxUint16}, {"batch", s.Batch, 1, 1e4},
	} {
		if limit.value < limit.least || limit.value > limit.most {
			return fmt.Errorf("--%s must be from %d to %d, not %d", limit.flag, limit.least, limit.most, limit.value)
		}
	}
	switch {
	case s.Protocol != protocol091 && s.Protocol != protocol10:
		return fmt.Errorf("--protocol must be amqp091 or amqp10, not %q", s.Protocol)
	case !slices.Contains([]string{"classic", "quorum", "stream"}, s.QueueType):
		return fmt.Errorf("--queue-type must be classic, quorum or stream, not %q", s.QueueType)
	case !slices.Contains([]string{"default", "fanout", "topic"}, s.Exchange):
		return fmt.Errorf("--exchange must be default, fanout or topic, not %q", s.Exchange)
	case s.QueueType == "stream" && s.Consumers > 0 && s.Prefetch == 0:
		return errors.New("the consumers of a stream need --prefetch")
	case s.Size > maxEncoded/max(s.keyCount(), s.Producers):
		return errors.New("the producers would need over 1 GiB for their messages: lower --size, --producers or --queues")
	}
	return s.CheckPattern()
}

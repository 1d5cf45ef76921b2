// Package exchange routes messages to queues, using the exchanges and bindings of one virtual host
// and the message's routing key and headers.
//
// # Terms
//
//   - binding: a rule that routes from an exchange (its source) to a queue or
//     another exchange (its destination). Its identity is source, destination,
//     key and arguments, the arguments' types included.
//   - type: how an exchange matches its bindings. Every type is a row of the
//     table in types.go.
//   - matcher: the bindings of one exchange, indexed for its type.
//   - alternate: the exchange that gets the messages another cannot route.
//   - sender-selected keys: the CC and BCC headers, additional routing keys that
//     the publisher chose.
//   - super stream: a direct exchange with the argument x-super-stream. It hashes the
//     header x-stream-partition-key to one of its bound streams, the partitions.
//   - tap: a subscriber to a topic exchange that has no queue; see [Taps].
//   - hold: a message that an x-delayed-message exchange keeps for a while
//     instead of routing it.
//
// # Routing
//
//	Route("orders", message)
//	   │
//	   ▼      matcher                     queues, each once
//	 orders ──────────► queue a ────────► Result.Queues
//	   │  └───────────► queue b ────────►
//	   │ exchange binding
//	   ▼
//	 audit (nothing matches) ─ alternate ─► lost ──► queue c
//
// Routing starts at one exchange and follows bindings to others. Each exchange is visited once, so
// cycles terminate. An exchange whose own bindings match nothing passes the message to its
// alternate. [Router.Explain] lists these steps for a message that is not published.
//
// # Concurrency and caching
//
// A [Router] allows many concurrent readers and one writer at a time. Route does not allocate once
// its [Result] has been used a few times. A result marked Cacheable depends only on the exchange
// name and the routing key while [Router.Generation] stays the same, and after that until its [Basis]
// is outdated.
//
// # Out of scope
//
// The package has no queues, storage, permissions, policies or timers. It never deletes an
// exchange automatically; it only reports which auto-delete exchanges have lost their last
// binding. Section numbers (§) in comments refer to docs/rabbitmq/amqp-behaviour.md, which
// describes RabbitMQ 3.10.
package exchange

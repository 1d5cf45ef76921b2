// Package recenthistory keeps the messages of x-recent-history exchanges.
//
// A queue that binds to such an exchange gets its latest messages (amqp-behaviour §3.5), from whichever node they were
// published on. Each node keeps only its own clients' messages, so the node that creates the binding fetches the others.
//
// By then the binding is in effect on every node, and each node knows which messages came before it. So a message that is
// published in the meantime arrives once.
package recenthistory

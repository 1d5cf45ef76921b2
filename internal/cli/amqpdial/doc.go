// Package amqpdial opens the connections of the commands that use RabbitMQ's Go client: consume, publish and migrate.
//
// That client closes its connection at a header value of the type L, a 64-bit integer, which Celery and Kombu write. The
// message then stays at the head of its queue, and no command can get past it. The connections of this package therefore
// change the type to l, which RabbitMQ reads in the same way, before the client sees the message.
//
// The client also changes a message's properties in small ways. [Originals] and [Exact] get around that.
package amqpdial

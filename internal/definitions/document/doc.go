// Package document is the one model of a definitions document in RabbitMQ's format, as decoded JSON: which sections it has, which
// fields name an item, what an item depends on, and how to read the values that releases of RabbitMQ write in several ways.
//
// The planners for imports (importplan) and for amqpd apply (topology) build on this model, and so do the commands that edit
// a document before they import it. The broker itself reads and writes documents in package meta, with types of its own.
package document

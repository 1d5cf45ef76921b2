// Package messagejson is the exact JSON form of a message. The commands print and read it (amqpd consume --json,
// amqpd queue peek --all --json, amqpd publish --json), and the console gets it from the HTTP API for copies and downloads.
//
// The JSON of RabbitMQ's HTTP API cannot say which type a header has, and replaces bytes that are no UTF-8. This form
// keeps both. It also keeps the order of the headers, and tells a property that is zero or empty from one that is
// absent. The exception is delivery_mode, where 0 stands for absent, because a missing mode is read as persistent.
package messagejson

// Package message reads and edits a message in the form in which queues store it:
//
//	envelope          exchange and routing key, as two short strings
//	content header    class, weight, body size, property flags, properties
//	body
//
// All three parts are exactly the bytes of AMQP 0-9-1, so a delivery in that protocol needs no
// conversion. Functions return slices of their input where they can, and never change it.
package message

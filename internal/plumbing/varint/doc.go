// Package varint reads the records that amqpd writes to disk and to other nodes: varints, fixed-size numbers
// and byte strings. They are written with package encoding/binary.
package varint

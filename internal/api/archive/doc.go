// Package archive is the file format of backups. An archive is a tar file with these members, in this
// order:
//
//	manifest.json        the format, and each source with its number of messages
//	definitions.json     the definitions, as GET /api/definitions returns them
//	messages/S/N         block N of the archive, which belongs to source S of the manifest
//	summary.json         the checksum of all earlier members, or why the backup failed
//
// A source is a queue, a stream or a delayed exchange. Its blocks are in delivery order, and may alternate
// with those of other sources. A block is a sequence of messages:
//
//	flags       1 byte; bit 0 is the redelivered flag, bits 1 and 2 announce due and key, bits 3 to 5 are the State
//	deliveries  uvarint
//	time        uvarint
//	size        uvarint, of the payload
//	due         uvarint, optional
//	key         16 bytes, optional
//	payload     exchange and routing key as short strings, AMQP 0-9-1 content header, body
//
// A queue's remembered keys follow its messages. Each is a message with a key and no payload, and is not counted.
//
// The retained messages of a virtual host are a source without a name. Their payload is the topic, the exchange,
// the routing key and the content header, each behind its length as a uvarint, and the body. Its delayed wills and
// session states are such sources too, with a client ID and then the value as the broker stores it. In all three, due
// is when the entry was written.
//
// A stream's block is a sequence of items instead (stream.go): a kind (1 byte), a value (uvarint), a size
// (uvarint) and data. Delayed messages that were on their way to a stream are a queue of the same name.
//
// An increment is an archive with only what a standby lacks (increment.go).
//
// The checksum is the CRC-32C of each member's name and content. An archive is valid only if it ends
// with a summary that matches it, so a truncated one never passes. Compression is left to the caller.
package archive

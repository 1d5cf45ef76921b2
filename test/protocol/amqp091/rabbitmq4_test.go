package amqp091_test

import (
	"regexp"
	"slices"
	"strings"
)

// This file records where RabbitMQ 4.2.5 differs from 3.10.8, and amqpd follows 3.10.8 in both
// generations. docs/reference/differences.md lists the same for users.

// namedPermission matches the start of a 403 of RabbitMQ 4, which names the missing permission.
var namedPermission = regexp.MustCompile(`^(ACCESS_REFUSED - )(?:configure|write|read) (access to)`)

// normalize4 removes two differences that would touch many cases: the wording of a 403, and the order of
// the fields in tables, which RabbitMQ 4 encodes anew.
func normalize4(v any) any {
	switch v := v.(type) {
	case string:
		return namedPermission.ReplaceAllString(v, "$1$2")
	case array:
		list := make(array, len(v))
		for i := range v {
			list[i] = normalize4(v[i])
		}
		return list
	case table:
		var fields []table
		for field := range slices.Chunk(v, 2) {
			fields = append(fields, table{field[0], normalize4(field[1])})
		}
		slices.SortStableFunc(fields, func(a, b table) int { return strings.Compare(a[0].(string), b[0].(string)) })
		return slices.Concat(fields...)
	}
	return v
}

// differsFrom4 gives the reason for each case that is skipped on RabbitMQ 4.
var differsFrom4 = byCase(map[string][]string{
	"it refuses a frame_max below 8192": {
		"§0.1 a body is split at frame_max less 8 bytes",
		"§0.1 a body is split for the reader's frame_max, not the writer's",
		"§1.4 frame_max 4096",
		"§1.7 a payload of frame_max is tolerated",
		"§1.7 a payload over frame_max is noticed at its 7-byte header",
		"§11 a header frame larger than the reader's frame_max is sent unsplit",
	},
	"it speaks AMQP 1.0, and answers with that header": {
		"§1.1 AMQP 1.0 id 2 gets the 0-9-1 header and a disconnect",
		"§1.1 an HTTP request gets the 0-9-1 header and a disconnect",
		"§1.1 eight zero bytes gets the 0-9-1 header and a disconnect",
		"§1.1 lower case letters gets the 0-9-1 header and a disconnect",
	},
	"it also offers ANONYMOUS": {
		"§1.2 mechanisms are PLAIN and AMQPLAIN",
	},
	"its error has another text": {
		"§1.10 the user's channel limit",
		"§5.1 user-id is checked before expiration",
		"§5.3 a quorum queue with a single active consumer",
	},
	"it may send close-ok before it has deleted the connection's exclusive queues": {
		"§4.6 the name is free after the owner has gone",
	},
	"its headers exchange tells integers from floats": {
		"§3.5 headers: the numeric type does not matter",
	},
	"it encodes properties anew, and amqpd delivers the publisher's bytes": {
		"§5.1 expirations +5000, 00010000 and the greatest are valid",
		"§5.1 the unused flag bit 1 is ignored and echoed",
		"§11 a header value round-trips: bool byte 7",
		"§11 a header value round-trips: long L",
		"§11 keys of 0 and of 255 bytes, and duplicates, pass through in order",
	},
	"it replaces a publisher's x-death, and amqpd counts on": {
		"§5.8 an x-death of the publisher is continued and there are no first-death headers",
		"§5.8 an x-death that is not an array is replaced, without first-death headers",
		"§5.8 several entries of the publisher for one queue and reason become one that counts them",
	},
	"it keeps CC in a dead letter with a new routing key": {
		"§5.8 with a dead-letter routing key CC is removed",
	},
	"it has no basic.credit": {
		"§12 basic.credit adds and is answered with the ready count",
		"§12 basic.credit of an unknown tag",
		"§12 x-credit: deliveries stop at the credit",
	},
	"a reply uses up its delivery tag": {
		"§12 a reply's delivery tag is the next one and is not used up",
	},
})

func byCase(byReason map[string][]string) map[string]string {
	reasons := map[string]string{}
	for reason, names := range byReason {
		for _, name := range names {
			reasons[name] = reason
		}
	}
	return reasons
}

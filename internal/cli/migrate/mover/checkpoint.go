package mover

import (
	"crypto/sha256"
	"fmt"
	"slices"

	amqp "github.com/rabbitmq/amqp091-go"
)

// fingerprint identifies a message by its content, independent of the delivery.
type fingerprint [16]byte

// fingerprintOf hashes the envelope, the properties and the body.
func fingerprintOf(d *amqp.Delivery) fingerprint {
	h := sha256.New()
	// fmt prints maps in the order of their keys. A time in a header is printed in the local zone, so a run in
	// another zone does not recognise such a message, and moves it again.
	fmt.Fprintf(h, "%q %d %d %d %q %d ",
		[]string{d.Exchange, d.RoutingKey, d.ContentType, d.ContentEncoding, d.CorrelationId, d.ReplyTo, d.Expiration, d.MessageId, d.Type, d.UserId, d.AppId},
		d.DeliveryMode, d.Priority, d.Timestamp.Unix(), fmt.Sprint(d.Headers), len(d.Body))
	_, _ = h.Write(d.Body)
	return fingerprint(h.Sum(nil))
}

// checkpoint is the progress that a run stores on the target for the next run.
type checkpoint struct {
	batch   []fingerprint // committed with this checkpoint; may or may not have been acknowledged afterwards
	earlier []fingerprint // committed by earlier runs, and perhaps still on the source
	// sourceLength is the length of the source's queue if batch is not acknowledged.
	sourceLength int
	// targetLength is the minimum length of the target's queue if it accepted all of batch. It is 0 if
	// a transaction cannot partly succeed.
	targetLength int
	held         int // messages that are requeued on the source if the run ends now
	attempts     int // consecutive times that the head of the source's queue was taken
}

// headers encodes the checkpoint as the headers of a message.
func (c checkpoint) headers() amqp.Table {
	join := func(list []fingerprint) []byte {
		all := []byte{}
		for _, f := range list {
			all = append(all, f[:]...)
		}
		return all
	}
	return amqp.Table{
		"batch": join(c.batch), "earlier": join(c.earlier),
		"source-length": int64(c.sourceLength), "target-length": int64(c.targetLength),
		"held": int64(c.held), "attempts": int64(c.attempts),
	}
}

// parseCheckpoint is the inverse of headers. Missing values are zero, which is safe.
func parseCheckpoint(headers amqp.Table) checkpoint {
	split := func(name string) (list []fingerprint) {
		all, _ := headers[name].([]byte)
		for ; len(all) >= len(fingerprint{}); all = all[len(fingerprint{}):] {
			list = append(list, fingerprint(all))
		}
		return list
	}
	number := func(name string) int {
		n, _ := headers[name].(int64)
		return int(n)
	}
	return checkpoint{split("batch"), split("earlier"), number("source-length"), number("target-length"), number("held"), number("attempts")}
}

// resume uses the current lengths of both queues to work out which of the source's messages are
// already on the target. Those in copied are, if they arrive as redeliveries. Those in doubtful may
// be.
//
// |The source's length shows whether the batch was acknowledged, unless other clients have published
// or consumed since. Then only the content can be compared, which is inconclusive for identical
// messages.
func (c checkpoint) resume(sourceLength, targetLength int) (copied, doubtful multiset) {
	copied, doubtful = multiset{}, multiset{}
	copied.add(c.earlier...)
	switch {
	case sourceLength == c.sourceLength-len(c.batch): // acknowledged
		return copied, doubtful
	case targetLength < c.targetLength:
		doubtful.add(c.batch...)
	default:
		copied.add(c.batch...)
	}
	if sourceLength != c.sourceLength {
		for f, n := range copied {
			if n > 1 {
				doubtful[f] += n
				delete(copied, f)
			}
		}
	}
	return copied, doubtful
}

// multiset counts fingerprints. No count is zero.
type multiset map[fingerprint]int

func (m multiset) add(list ...fingerprint) {
	for _, f := range list {
		m[f]++
	}
}

// remove removes one f, and reports whether there was one.
func (m multiset) remove(f fingerprint) bool {
	n := m[f]
	if n > 1 {
		m[f]--
	} else {
		delete(m, f)
	}
	return n > 0
}

func (m multiset) list() (list []fingerprint) {
	for f, n := range m {
		list = append(list, slices.Repeat([]fingerprint{f}, n)...)
	}
	return list
}

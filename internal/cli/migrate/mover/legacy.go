package mover

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

	amqp "github.com/rabbitmq/amqp091-go"
)

// legacyMark is the checkpoint format of earlier releases. They numbered the batches and stored the
// last number on both nodes, in the queue that is now used on the target only.
type legacyMark struct {
	count  int    // messages of the batch that is on the target and still at the head of the source's queue
	digest string // of that batch
}

// readLegacyMark compares the target's mark with the source's. It returns nil unless a batch is on both nodes.
func readLegacyMark(s *source, onTarget amqp.Table) (*legacyMark, error) {
	number, isMark := onTarget["number"].(int64)
	if !isMark {
		return nil, nil
	}
	var onSource amqp.Table
	exists, err := s.exists(s.queue.Checkpoint())
	if exists {
		if onSource, err = s.peek(s.queue.Checkpoint()); onSource != nil {
			s.lastTag++
		}
	}
	count, _ := onTarget["count"].(int64)
	if acknowledged, _ := onSource["number"].(int64); err != nil || number != acknowledged+1 || count <= 0 {
		return nil, err
	}
	digest, _ := onTarget["digest"].(string)
	return &legacyMark{int(min(count, batchMessages)), digest}, nil
}

// matches reports whether the mark was written for batch.
func (m *legacyMark) matches(batch []amqp.Delivery) bool {
	h := sha256.New()
	for i := range batch {
		d := &batch[i]
		fmt.Fprintf(h, "%d %q %q %q ", len(d.Body), d.Exchange, d.RoutingKey, d.MessageId)
		_, _ = h.Write(d.Body)
	}
	return hex.EncodeToString(h.Sum(nil)) == m.digest
}

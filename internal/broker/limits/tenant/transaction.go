package tenant

import "fmt"

// Outputs is what the messages of a transaction will store. They take room only at the commit, or open transactions
// could fill an empty virtual host and wait for each other.
type Outputs struct {
	bytes   int64
	largest int64 // of one message in one queue
}

// Merge adds another part of the same transaction.
func (o *Outputs) Merge(part Outputs) {
	o.bytes, o.largest = o.bytes+part.bytes, max(o.largest, part.largest)
}

// Stage adds a message to o, before its Charge. It fails for a transaction that no amount of waiting would make room for.
func (m *Meter) Stage(o *Outputs, copies, size int) error {
	if m.space == nil || copies == 0 || m.next.Free && size <= m.next.Size {
		return nil
	}
	m.space.mu.Lock()
	limit := m.space.limit
	m.space.mu.Unlock()
	if limit >= 0 && o.bytes > limit {
		return fmt.Errorf("the transaction is larger than the quota of vhost '%.40s': max-stored-bytes is %d", m.vhost.owner.Name, limit)
	}
	o.Merge(Outputs{int64(copies) * int64(size), int64(size)})
	return nil
}

// AdmitCommit is Admit and Charge for a commit that acknowledges acks deliveries. Their sizes are not known, so each
// is taken to make room for one output. The meter may be used while wait runs.
func (m *Meter) AdmitCommit(o Outputs, acks int, wait func(Hold) error, isWorker func() bool) error {
	if o.bytes == 0 {
		return nil
	}
	_, err := m.awaitSpace(request{more: o.bytes - o.largest*int64(max(acks, 1)), charge: o.bytes}, wait, isWorker)
	return err
}

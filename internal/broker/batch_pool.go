package broker

// acquire returns a pooled batch, for a goroutine that is not a connection's reader.
func (b *Broker) acquire() *batch {
	t := b.batches.Get().(*batch)
	t.who = nodeActor
	t.tick()
	return t
}

// release ends a batch from acquire and returns it to the pool.
func (b *Broker) release(t *batch) {
	t.end()
	b.batches.Put(t)
}

// batchPool implements timer.Batches.
type batchPool struct{ b *Broker }

func (p batchPool) Acquire() *batch  { return p.b.acquire() }
func (p batchPool) Release(t *batch) { p.b.release(t) }
func (batchPool) Tick(t *batch)      { t.tick() }
func (batchPool) Now(t *batch) int64 { return t.now }
func (batchPool) End(t *batch)       { t.end() }
func (p batchPool) Pace()            { p.b.throttleMoves() }

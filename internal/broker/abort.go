package broker

// Abort closes the socket of every client and admits no new one, so that nothing more is confirmed. It is for an
// Options.Fatal that does not exit the process, because waits for the disk end when that function returns. Such a
// function must also disconnect the cluster node. Abort takes no lock of a queue or a connection, since Fatal may be
// called with those held. Stop must still be called.
func (b *Broker) Abort() {
	b.registry.mu.Lock()
	b.registry.stopping = true
	b.registry.mu.Unlock()
	b.life.held.halting.Store(true)
	for _, c := range b.connections() {
		_ = c.nc.Close()
	}
}

package broker

// An atomic group holds the log's lock, and its sync delays every confirm behind it. So a large commit stores its bodies
// beforehand, in turns with other publishers, and its group has only the queues' entries. The commit stays atomic, because a
// body without an entry is garbage, also after a crash. A stream's records have no such entries, and stay in the group.

// commitTurn is the bytes that a commit stores in one turn. A smaller commit stores them in its group.
const commitTurn = 256 << 10

// storeBodies stores the messages of a large commit for its local queues, or refuses them. No lock may be held.
func (t *batch) storeBodies() {
	if t.bytes <= commitTurn || len(t.touched) == 0 || t.anyRefused() {
		return
	}
	room, fits := t.claimRoom(t.need) // for all, or some half-stored commits could fill the disk and wait for each other
	if !fits {
		t.refuse()
		return
	}
	defer room.Release()
	for ahead := t.bodiesAhead(); len(ahead) > 0; {
		n, size := 0, 0
		for ; n < len(ahead) && size < commitTurn; n++ {
			size += len(ahead[n].body) + len(ahead[n].header)
		}
		t.storeInTurn(ahead[:n], size)
		ahead = ahead[n:]
	}
	t.need.Largest = min(t.need.Largest, t.need.Bytes)
	t.bodiesStored = true
}

// bodiesAhead returns the messages that some local queue stores as they are.
func (t *batch) bodiesAhead() (ahead []*batchMessage) {
	listed := make([]bool, len(t.msgs))
	for q, i := range t.localTargets {
		if !listed[i] && q.stream == nil && q.delays == nil {
			listed[i] = true
			ahead = append(ahead, &t.msgs[i])
		}
	}
	return ahead
}

// storeInTurn stores messages of size bytes, and takes them out of the batch's need.
func (t *batch) storeInTurn(messages []*batchMessage, size int) {
	s, logged := t.b.store, false
	s.Admit(t, size)
	s.AwaitDisk()
	for _, m := range messages {
		t.store(m)
		logged = logged || m.durable
		if m.claimed {
			t.need.Bytes -= m.durableSize()
		}
	}
	s.Appended(t, size, logged)
}

// admitEntries is admit after storeBodies. It does not wait, because those bodies may be what has filled the disk.
func (t *batch) admitEntries() {
	if !t.b.store.Extend(&t.room, t.need) {
		t.refuse()
	}
}

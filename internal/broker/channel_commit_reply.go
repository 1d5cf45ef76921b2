package broker

// leaveReply reports whether the commit's reply now waits for the disk as a confirm does, which saves waking the reader. That
// needs a tx.commit with nothing left to do after the sync. In a cluster, the queue of an input could move meanwhile.
func (x *commit) leaveReply() bool {
	c, tx := x.c, x.parts[0]
	lsn := max(x.lsn, c.b.definedAt())
	unfinished := len(x.inputs) > len(x.local) || len(x.inputs) > 0 && c.b.cluster != nil
	if tx.ofCodec || unfinished || c.b.store.Durable() >= lsn {
		return false
	}
	left := c.tasks.Leave((*commitReply)(tx.ch))
	if left {
		c.out.Mu.Lock()
		tx.ch.confirms.AddCommit(lsn)
		c.await(tx.ch)
		c.out.Mu.Unlock()
	}
	return left
}

// commitReply is a channel after leaveReply. It implements task.Tail.
type commitReply channel

func (ch *commitReply) Replied() bool {
	ch.c.out.Mu.Lock()
	defer ch.c.out.Mu.Unlock()
	return !ch.confirms.Outstanding()
}

func (ch *commitReply) Await() {
	c, lsn := ch.c, ch.confirms.Highest
	c.batch.awaitDurable(lsn)
	durable := c.b.store.Durable()
	c.confirmDurable(durable)
	if durable < lsn { // the store has failed or stops, and no later reply may pass for this one
		c.hangUp()
	}
}

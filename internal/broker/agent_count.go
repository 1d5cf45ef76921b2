package broker

import (
	"runtime"

	"amqpd/amqp"
	"amqpd/internal/api/messagecount"
	"amqpd/internal/message"
	"amqpd/store"
)

// CountMessages counts the messages that are in a queue now and match a filter. It works in short steps, and locks the queue only
// to collect the positions of a step. After each step but the last it calls proceed, whose error ends the count. The other errors
// are those of Browse, and are checked anew in each step.
func (a *Agent) CountMessages(queue string, filter MessageFilter, counts *messagecount.Counts, proceed func() error) error {
	c := counter{queue: queue, filter: filter, counts: counts}
	for {
		if err := a.withChannel(c.step); err != nil {
			return err
		}
		if c.at.from == 0 {
			counts.Done = true
			return nil
		}
		if err := proceed(); err != nil {
			return err
		}
		runtime.Gosched() // on a node with few processors, clients would otherwise wait until the scheduler preempts the count
	}
}

// counter is the state of CountMessages.
type counter struct {
	queue  string
	filter MessageFilter
	counts *messagecount.Counts
	q      *localQueue // nil before the first step
	match  matcher
	at     span
}

// open checks that the user may read the queue, and that it is still the one in which the count began.
func (c *counter) open(ch *channel) error {
	const id = amqp.MethodBasicGet
	ref, err := ch.readable(id, c.queue)
	if err != nil {
		return err
	}
	q, err := ref.requireLocal(id)
	switch {
	case err != nil || q == c.q:
		return err
	case c.q != nil:
		return amqp.NotFound(id, "%s was deleted", c.q.resource()).Because(amqp.CauseDeleted)
	}
	c.q = q
	c.at.end, c.counts.Total = q.extent()
	c.match, err = c.filter.compile(q.numbering(), q.vhost.hadConsumer, ch.c.batch.now)
	return err
}

// step counts the next entries of the queue.
func (c *counter) step(ch *channel) error {
	if err := c.open(ch); err != nil {
		return err
	}
	t := ch.c.batch
	list := c.q.peek(&c.at, peekMax)
	t.reader.Expect(store.Messages(list, c.match.toRead))
	defer t.reader.Done()
	read := 0
	for i := range list {
		e := &list[i]
		if read >= browseMaxRead { // large messages must not hold up the reports of progress
			c.at.from = e.Seq
			break
		}
		c.counts.Examined++
		if !c.match.entry(e) {
			continue
		}
		payload, err := c.q.read(t.reader, e.Seq, e.Pos)
		read += len(payload)
		if err != nil {
			c.counts.Unreadable++
		} else if c.match.payload(payload) {
			env, header, _ := message.Split(payload)
			c.match.content.Count(c.counts, env, header)
		}
	}
	for i := range list {
		t.b.store.Release(list[i].Pos)
	}
	return nil
}

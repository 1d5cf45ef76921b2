package transport

import (
	"bytes"
	"errors"
	"slices"
	"sync"
	"time"

	"amqpd/internal/stream"
	"amqpd/mirror"
)

// A stream whose next record is not in memory leaves the line, while another goroutine reads its next part.

const (
	// coldParts is the number of parts that are being read or wait to be sent, for each of the two lines.
	coldParts = 4
	// coldCheck is the time after which a part is dropped if its stream has left the line, as when it is deleted.
	coldCheck = 100 * time.Millisecond
)

// errCold means that a stream's next record, or its head, needs readCold.
var errCold = errors.New("the records are not in memory")

// coldStreams holds the parts that come from the disk.
type coldStreams struct {
	parts   map[uint64]*coldPart   // by stream; guarded by Sender.mu
	slots   map[turn]chan struct{} // by line, so that no awaited mirror waits for those that catch up
	stop    chan struct{}
	reading sync.WaitGroup
}

func (c *coldStreams) init() {
	c.parts, c.stop = map[uint64]*coldPart{}, make(chan struct{})
	c.slots = map[turn]chan struct{}{soon: make(chan struct{}, coldParts), whenPaced: make(chan struct{}, coldParts)}
}

func (c *coldStreams) end() {
	close(c.stop)
	c.reading.Wait()
}

// planID tells whether two plans are for the same records.
type planID struct {
	recordID
	epoch uint32
	anew  bool
}

func planOf(p *mirror.Part) planID {
	return planID{recordID{p.Queue, p.Records.From, p.Join}, p.Epoch, p.Anew}
}

// coldPart is the bodies of one part.
type coldPart struct {
	plan  planID
	ready bool          // guarded by Sender.mu; the fields below then belong to write
	taken chan struct{} // closed by write

	from    uint64 // position of the first record
	head    []byte // if the plan is anew
	records []stream.Record
	err     error // behind them
}

// read loads up to most records before end, of about batchBytes.
func (p *coldPart) read(log mirror.StreamLog, end uint64, most int) error {
	if p.plan.anew {
		p.from = log.First()
		head, err := log.Head()
		if err != nil {
			return err
		}
		if log.First() != p.from { // the head may be that of either segment
			return stream.ErrRetained
		}
		p.head = head
	}
	reader := log.Records(p.from)
	defer reader.Done()
	for size := 0; p.from+uint64(len(p.records)) < end && len(p.records) < most && size < batchBytes; {
		record, err := reader.Next()
		if record == nil {
			return err
		}
		p.records, size = append(p.records, bytes.Clone(record)), size+len(record)
	}
	return nil
}

// next is like stream.Reader.Next.
func (p *coldPart) next() (stream.Record, error) {
	if len(p.records) == 0 {
		return nil, p.err
	}
	record := p.records[0]
	p.records = p.records[1:]
	return record, nil
}

// takeCold returns what was read for the part in s.work, or nil.
func (s *Sender) takeCold() *coldPart {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.coldStreams.parts[s.work.Queue]
	if p == nil || !p.ready {
		return nil
	}
	delete(s.coldStreams.parts, s.work.Queue)
	close(p.taken)
	if p.plan != planOf(&s.work) {
		return nil
	}
	return p
}

// readCold starts to read the part in s.work, unless its stream has a read already. That gives it a turn too.
func (s *Sender) readCold(plan mirror.Plan, most int) {
	c, queue, line := &s.coldStreams, s.work.Queue, soon
	s.leads.Leader(queue, func(_ int64, l *mirror.Leader, _ *mirror.Effects) {
		if _, far := l.CatchesUp(s.node); far {
			line = whenPaced
		}
	})
	s.mu.Lock()
	defer s.mu.Unlock()
	if c.parts[queue] != nil {
		return
	}
	p := &coldPart{plan: planOf(&s.work), from: s.work.Records.From, taken: make(chan struct{})}
	c.parts[queue] = p
	c.reading.Go(func() {
		select {
		case c.slots[line] <- struct{}{}:
			p.err = p.read(plan.Log, plan.End, most)
			s.offerCold(p, line)
			<-c.slots[line]
		case <-c.stop:
		}
	})
}

// offerCold gives a stream the turn for its part, and waits until that is taken or not needed.
func (s *Sender) offerCold(p *coldPart, line turn) {
	c, queue := &s.coldStreams, p.plan.queue
	s.mu.Lock()
	p.ready = true
	s.giveTurn(queue, line)
	s.mu.Unlock()
	s.Hurry()
	for check, waits := time.Tick(coldCheck), true; waits; {
		select {
		case <-p.taken:
			return
		case <-c.stop:
			return
		case <-check:
		}
		s.mu.Lock()
		waits = slices.Contains(s.ready, queue) || slices.Contains(s.slow, queue)
		if !waits && c.parts[queue] == p {
			delete(c.parts, queue)
		}
		s.mu.Unlock()
	}
}

package compare

import (
	"errors"
	"hash/crc32"

	"amqpd/internal/stream"
	"amqpd/queue"
	"amqpd/store"
)

// A page ends once it has so many entries, or its messages have so many bytes.
const (
	pageEntries = 2048
	pageBytes   = 4 << 20
)

// item describes a queue's message or a stream's record.
type item struct {
	Number   uint64
	Epoch    uint64 // of a record; a message has its epoch in Number
	Sum      uint64
	Messages uint64
	Offset   uint64 // of a record's first message
	Damaged  bool   // Sum is unknown
}

// page describes a range of numbers on one node.
type page struct {
	Items    []item // by ascending Number
	From, To uint64 // the range that Items covers, without To. Retention may raise From, and the page's size may lower To
	End      uint64 // the number that the node would store next
	Version  uint64 // of the placement, after the read
	Failure  string // why there is no page, or ""
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sum uses two polynomials, because data that contains its own CRC, as a record does, can cancel that of one.
func sum(data []byte) uint64 {
	return uint64(crc32.Checksum(data, castagnoli))<<32 | uint64(crc32.ChecksumIEEE(data))
}

// listMessages returns the messages in the page's range, and lowers To if there are too many. It reads no disk.
func (p *page) listMessages(core *queue.Queue) (messages []store.Entry) {
	p.End = core.NextSeq()
	var block []store.Entry
	entries, bytes := 0, 0
	for word, set := range core.Live(p.From) {
		block = core.AppendEntries(block[:0], word, set)
		for _, e := range block {
			if e.Seq < p.From {
				continue
			}
			if e.Seq >= p.To || entries >= pageEntries || bytes >= pageBytes {
				p.To = min(p.To, e.Seq)
				return messages
			}
			entries++
			if !e.Note() {
				bytes += int(e.Size)
				messages = append(messages, e)
			}
		}
	}
	return messages
}

// addMessages reads messages, to each of which the caller holds a reference.
func (p *page) addMessages(from *store.Store, messages []store.Entry) error {
	reader := from.NewReader()
	defer reader.Done()
	reader.Expect(store.Messages(messages, (*store.Entry).Message))
	for _, e := range messages {
		payload, err := reader.Read(e.Pos)
		if err != nil && !store.Lost(err) {
			return err
		}
		p.Items = append(p.Items, item{Number: e.Seq, Sum: sum(payload), Messages: 1, Damaged: err != nil})
	}
	return nil
}

// addRecords reads the records in the page's range, whether they are committed or not.
func (p *page) addRecords(log *stream.Log) error {
	p.End = log.End()
	reader := log.Records(p.From)
	defer reader.Done()
	for position, bytes := p.From, 0; position < p.To; position++ {
		if len(p.Items) >= pageEntries || bytes >= pageBytes {
			p.To = position
			return nil
		}
		r, err := reader.Next()
		if errors.Is(err, stream.ErrRetained) {
			p.To = min(p.To, log.First())
			p.From, p.Items = p.To, nil
			return nil
		}
		if r == nil || err != nil {
			return err
		}
		bytes += len(r)
		p.Items = append(p.Items, item{
			Number: position, Epoch: r.Epoch(), Sum: sum(r), Messages: r.Next() - r.First(), Offset: r.First(), Damaged: r.Lost(),
		})
	}
	return nil
}

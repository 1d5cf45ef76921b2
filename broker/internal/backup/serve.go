package backup

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"iter"
	"net"
	"slices"
	"time"

	"amqpd/cluster"
	"amqpd/disk"
	"amqpd/internal/steady"
	"amqpd/store"
)

// serviceBackup is one node's side of a backup. The node reports after each step, and begins the next
// one on an order, so that all gates are closed while any node takes its snapshots:
//
//  1. catch up with the cluster
//  2. close the gate for moves
//  3. take the snapshots
//  4. open the gate, and send the messages
//
// When the connection ends, the gate opens and the snapshots are released.
const serviceBackup = "backup"

const (
	// stepTimeout limits each of the first three steps.
	stepTimeout = 5 * time.Second
	// sendTimeout is how long a node waits to send a block, while other nodes send theirs.
	sendTimeout = 10 * time.Minute
	// blockBytes and blockMessages limit a block. A larger message has a block of its own.
	blockBytes    = 1 << 20
	blockMessages = 4096
)

// stepReport is what a node sends: the end of a step or, in the last step, a block.
type stepReport struct {
	Error string
	Parts []Part // step 3

	Part       int // index in Parts
	Block      []byte
	Unreadable int64 // messages of the part that are damaged on disk
	Expired    int64 // messages that have left the part, a stream, since the snapshot
	Done       bool  // there are no more blocks
}

// server is the state of one connection to serviceBackup.
type server struct {
	*Service
	conn      net.Conn
	in        *gob.Decoder
	out       *gob.Encoder
	snapshots []Snapshot
	messages  bool // the latest order; without it the last step sends only remembered keys
}

func (b *Service) serveBackup(_ cluster.Peer, conn net.Conn) {
	defer conn.Close()
	s := &server{Service: b, conn: conn, in: gob.NewDecoder(conn), out: gob.NewEncoder(conn)}
	err := s.prepare()
	if err == nil && s.messages {
		err = s.awaitStreams()
	}
	reader := b.store.NewReader()
	defer reader.Done()
	report := stepReport{}
	for i := range s.snapshots {
		report.Part = i
		if s.snapshots[i].stream == nil {
			err = s.send(reader, &report, err)
		} else if err == nil && s.messages {
			err = s.sendStream(&report)
		}
	}
	report = (stepReport{Done: true})
	if err != nil {
		report.Error = err.Error()
	}
	_ = s.report(&report, sendTimeout) // if this fails, the coordinator misses Done
}

// prepare runs the first three steps, and returns on the order for the last.
func (s *server) prepare() error {
	if err := s.node.CatchUp(); err != nil {
		return err
	}
	if err := s.endStep(nil); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(s.node.Context(), stepTimeout)
	defer cancel()
	defer s.host.ResumeMoves()
	if s.host.StopMoves(ctx) != nil {
		return errors.New("messages that are on their way to another queue did not arrive in time: a disk may be full, or a node slow")
	}
	if err := s.endStep(nil); err != nil {
		return err
	}
	s.snapshots = s.host.Snapshots()
	parts := make([]Part, len(s.snapshots))
	for i := range parts {
		parts[i] = s.snapshots[i].Part
	}
	return s.endStep(parts)
}

// endStep reports the end of a step and waits for the order to continue.
func (s *server) endStep(parts []Part) error {
	if err := s.report(&stepReport{Parts: parts}, 2*stepTimeout); err != nil {
		return err
	}
	return s.in.Decode(&s.messages)
}

func (s *server) report(r *stepReport, timeout time.Duration) error {
	_ = s.conn.SetDeadline(time.Now().Add(timeout))
	return s.out.Encode(r)
}

// send sends the snapshot r.Part in blocks, and releases its references. After a failure, also an earlier
// one, it only releases them.
func (s *server) send(reader *store.Reader, r *stepReport, failed error) error {
	from := &s.snapshots[r.Part]
	var read []store.Pos // of the messages in r
	flush := func() {
		if failed == nil && (len(r.Block) > 0 || r.Unreadable > 0) {
			failed = s.report(r, sendTimeout)
		}
		s.store.ReleaseAll(read)
		r.Block, r.Unreadable, read = r.Block[:0], 0, read[:0]
	}
	offset := steady.Offset()
	for e := range expecting(reader, from.Entries) {
		if !s.messages {
			s.store.Release(e.Pos)
			continue
		}
		var payload []byte
		if failed == nil {
			err := disk.Retry(func() (err error) {
				payload, err = from.Read(reader, &e)
				return err
			})
			if err != nil && !store.Lost(err) {
				failed = fmt.Errorf("a message cannot be read: %w", err)
			}
		}
		if len(read) == blockMessages || len(r.Block)+len(payload) > blockBytes {
			flush()
		}
		read = append(read, e.Pos)
		if payload == nil {
			r.Unreadable++
			continue
		}
		m := from.Archived(&e, payload)
		m.Shift(offset)
		r.Block = m.Append(r.Block)
	}
	flush()
	if from.Keys != nil {
		n := 0
		for e := range from.Keys {
			m := from.Archived(&e, nil)
			m.Shift(offset)
			if r.Block, n = m.Append(r.Block), n+1; n%blockMessages == 0 {
				flush()
			}
		}
		flush()
	}
	*from = Snapshot{}
	return failed
}

// expecting yields entries, and announces them to reader a block ahead, so that it reads them in parallel.
func expecting(reader *store.Reader, entries iter.Seq[store.Entry]) iter.Seq[store.Entry] {
	return func(yield func(store.Entry) bool) {
		defer reader.Done()
		var block []store.Entry
		flush := func() bool {
			some := block
			block = block[:0]
			reader.Expect(store.Messages(some, (*store.Entry).Message))
			return !slices.ContainsFunc(some, func(e store.Entry) bool { return !yield(e) })
		}
		for e := range entries {
			if block = append(block, e); len(block) == blockMessages && !flush() {
				return
			}
		}
		flush()
	}
}

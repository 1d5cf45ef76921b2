package backup

import (
	"encoding/gob"
	"fmt"
	"iter"
	"net"
	"slices"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/cluster"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/steady"
	"amqpd/queue"
	"amqpd/store"
)

// serviceBackup is one node's side of a backup. The node names its run, and gets the request. It then reports after each
// step, and begins the next one on an order, so that all gates are closed while any node ends its snapshots:
//
//  1. catch up with the cluster, and begin the snapshots
//  2. close the gate for moves
//  3. end the snapshots
//  4. open the gate, say whether it has held, and send the messages
//
// When the connection ends, the gate opens and the snapshots are released.
const serviceBackup = "snapshots"

// request is what the coordinator asks of every node.
type request struct {
	Options
	Limited bool // the gate reopens after gateLimit
}

const (
	// stepTimeout limits each of the first three steps.
	stepTimeout = 5 * time.Second
	// sendTimeout is how long a node waits to send a block, while other nodes send theirs.
	sendTimeout = 10 * time.Minute
	// roundTimeout is how long a node sends messages for an increment. It leaves the rest to the next round, so that a slow
	// link does not keep the disk space of consumed messages in use.
	roundTimeout = time.Minute
	// blockMessages limits a block of small messages, beside archive.FullBlock.
	blockMessages = 4096
)

// stepReport is what a node sends: the end of a step or, in the last step, a block.
type stepReport struct {
	Error    string
	Run      string // before step 1
	Parts    []Part // step 3
	GateHeld bool   // step 4

	Part       int // index in Parts
	Block      []byte
	Unreadable int64 // messages of the part that are damaged on disk
	Expired    int64 // messages that have left the part, a stream, since the snapshot
	Done       bool  // there are no more blocks
}

// server is the state of one connection to serviceBackup.
type server struct {
	*Service
	request
	begun     map[Queue]*taking // the snapshots that have not been ended
	ended     []*queue.Snapshot
	deadline  time.Time // for the messages of an increment
	conn      net.Conn
	in        *gob.Decoder
	out       *gob.Encoder
	snapshots []Snapshot
	messages  bool // the latest order; without it the last step sends only remembered keys
}

func (b *Service) serveBackup(_ cluster.Peer, conn net.Conn) { (&server{Service: b}).serve(conn) }

func (s *server) serve(conn net.Conn) {
	defer conn.Close()
	s.conn, s.in, s.out = conn, gob.NewDecoder(conn), gob.NewEncoder(conn)
	err := s.prepare()
	s.releaseUnsent()
	s.deadline = time.Now().Add(roundTimeout)
	if err == nil && s.messages {
		err = s.awaitStreams()
	}
	reader := s.store.NewReader()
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

// prepare runs the first three steps, and returns when the gate is open again.
func (s *server) prepare() error {
	if err := s.report(&stepReport{Run: s.run}, receiveTimeout); err != nil {
		return err
	}
	if err := s.in.Decode(&s.request); err != nil {
		return err
	}
	if err := s.node.CatchUp(); err != nil {
		return err
	}
	s.beginSnapshots()
	if err := s.endStep(nil, receiveTimeout); err != nil {
		return err
	}
	gate := stopMoves(s.node.Context(), s.host, s.Limited)
	err := s.endSnapshotsTogether(gate)
	held := gate.end()
	if err != nil {
		return err
	}
	return s.report(&stepReport{GateHeld: held}, stepTimeout)
}

// endSnapshotsTogether ends step 2, takes step 3, and waits until all nodes have taken that step.
func (s *server) endSnapshotsTogether(gate *pause) error {
	if gate.unfinished && !s.Limited {
		return errMovesUnfinished
	}
	if err := s.endStep(nil, 2*stepTimeout); err != nil {
		return err
	}
	s.endSnapshots()
	parts := make([]Part, len(s.snapshots))
	for i := range parts {
		parts[i] = s.snapshots[i].Part
	}
	return s.endStep(parts, 2*stepTimeout)
}

// isLate reports whether an increment has used up its time.
func (s *server) isLate() bool { return s.Increment != nil && time.Now().After(s.deadline) }

// endStep reports the end of a step and waits for the order to continue.
func (s *server) endStep(parts []Part, timeout time.Duration) error {
	if err := s.report(&stepReport{Parts: parts}, timeout); err != nil {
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
	late := s.isLate()
	flush := func() {
		if failed == nil && (len(r.Block) > 0 || r.Unreadable > 0) {
			failed = s.report(r, sendTimeout)
		}
		s.store.ReleaseAll(read)
		r.Block, r.Unreadable, read = r.Block[:0], 0, read[:0]
		late = s.isLate()
	}
	offset := steady.Offset()
	add := func(e *store.Entry, payload []byte, rank archive.Rank) {
		record := archive.Record{Rank: rank, Seq: e.Seq}
		if rank != archive.RankDamaged {
			record.Message = from.Archived(e, payload)
			record.Shift(offset)
		}
		r.Block = s.appendRecord(r.Block, &record, from.Queued, e)
	}
	for e := range expecting(reader, from.entries()) {
		if !s.messages || late {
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
		if len(read) == blockMessages || len(r.Block)+len(payload) > archive.FullBlock {
			flush()
		}
		read = append(read, e.Pos)
		switch {
		case payload != nil:
			add(&e, payload, archive.RankMessage)
		case s.Increment != nil: // the standby must know the number, or it would ask for the message for ever
			add(&e, nil, archive.RankDamaged)
		default:
			r.Unreadable++
		}
	}
	flush()
	if from.Queued != nil && !late {
		n := 0
		for e := range from.Queued.Remembered() {
			add(&e, nil, archive.RankKey)
			n++
			if n%blockMessages == 0 {
				flush()
			}
		}
		flush()
	}
	*from = Snapshot{}
	return failed
}

// appendRecord appends the record of entry e to a block. A backup needs only the message. queued may be nil.
func (s *server) appendRecord(block []byte, r *archive.Record, queued *queue.Snapshot, e *store.Entry) []byte {
	if s.Increment == nil {
		return r.Message.Append(block)
	}
	if queued != nil && r.Rank != archive.RankKey {
		r.Notes = queued.NotesOn(e)
		if r.Rank == archive.RankMessage && queued.AtFront(e) {
			r.Rank = archive.RankFront
		}
	}
	return r.Append(block)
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

package standby

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/seqset"
)

// round turns one increment into the index and the frames of a file. It does not change the previous point.
type round struct {
	before    *state
	confirmed time.Time // the last time at which the primary was in that state
	hasTable  bool      // the request asked for the tables
	manifest  *archive.Manifest
	file      *fileWriter
	arrivals  []arrival // by source
	index     index
}

// arrival collects what an increment brings for one source.
type arrival struct {
	change
	earlier *copied // never nil; empty for a new copy
	isNew   bool

	notes    seqset.Set // of a queue: the known notes that are still valid
	newNotes []uint64   // those of the records that have arrived
	received int64      // messages of a stream
	tail     []byte     // of a stream, until its End
	ended    bool       // the End has arrived
	tableSum hash.Hash  // of the table that is arriving, or nil
}

// tableKey returns the key of the copy of a table.
func tableKey(s archive.Source) string {
	if s.Wills {
		return "wills/" + s.Vhost
	}
	return "retained/" + s.Vhost
}

// read stores the blocks of an increment, and completes the index but for its number and times.
func (r *round) read(from *archive.Reader) error {
	r.manifest = &from.Manifest
	if err := r.begin(); err != nil {
		return err
	}
	if err := r.storeDefinitions(from.Definitions); err != nil {
		return err
	}
	var previous *arrival
	for {
		b, err := from.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		a := &r.arrivals[b.Source]
		if a != previous {
			if err := r.endTable(previous); err != nil {
				return err
			}
		}
		if err := r.take(a, b.Data); err != nil {
			return fmt.Errorf("%s: %w", a.Source, err)
		}
		previous = a
	}
	if err := r.endTable(previous); err != nil {
		return err
	}
	r.end()
	return nil
}

// begin makes an arrival for each source, with what the manifest says about it.
func (r *round) begin() error {
	copies := r.manifest.Increment.Copies
	if len(copies) > len(r.manifest.Sources) {
		return errors.New("the manifest has more copies than sources")
	}
	r.arrivals = make([]arrival, len(r.manifest.Sources))
	for i, source := range r.manifest.Sources {
		a := &r.arrivals[i]
		a.Source = source
		if source.InTable() != (i >= len(copies)) {
			return fmt.Errorf("the manifest has %s in the wrong place", source)
		}
		a.Key = tableKey(source)
		if !source.InTable() {
			a.Key = copies[i].Key
		}
		r.findEarlier(a)
		if !source.InTable() {
			if err := r.beginCopy(a, &copies[i]); err != nil {
				return fmt.Errorf("%s: %w", source, err)
			}
		}
	}
	return nil
}

// findEarlier finds the copy that an arrival continues. After a rollback of all disks, an ID may belong to another queue.
func (r *round) findEarlier(a *arrival) {
	a.earlier = r.before.copies[a.Key]
	if a.earlier != nil {
		same := a.earlier.Source
		same.Messages = a.Source.Messages
		if strings.HasPrefix(a.Source.Name, meta.RetiredPrefix) { // a queue that is retired keeps its ID and its entries
			same.Name = a.Source.Name
		}
		if same == a.Source {
			return
		}
		a.Reset = true
	}
	a.earlier, a.isNew = new(copied), true
}

func (r *round) beginCopy(a *arrival, c *archive.Copy) error {
	if c.Down {
		source := a.Source
		a.facts = r.whileDown(a.earlier.facts, a.isNew)
		if a.isNew {
			a.Source = source
		}
		return nil
	}
	a.Node, a.Run, a.First = c.Node, c.Run, c.First
	if a.Source.Stream {
		a.Mark, a.TailSum = a.earlier.Mark, a.earlier.TailSum
		return nil
	}
	kept, err := seqset.Unpack(c.Kept, archive.MaxHeldWords)
	if err != nil {
		return err
	}
	a.notes, err = seqset.Unpack(c.Notes, archive.MaxHeldWords)
	if err != nil {
		return err
	}
	held := a.earlier.held()
	if len(kept.Minus(held)) > 0 {
		return errors.New("the primary takes entries for held that the standby does not have")
	}
	a.Gone = held.Minus(kept).Pack()
	a.Lacking = c.Entries - kept.Len()
	return nil
}

// whileDown returns the facts of a copy whose node has not answered.
func (r *round) whileDown(f facts, isNew bool) facts {
	if !f.Down && !isNew {
		f.AsOf = r.confirmed.UnixMilli()
	}
	f.Down = true
	f.Doubtful = f.Doubtful || !r.manifest.Increment.Continued
	return f
}

func (r *round) storeDefinitions(definitions []byte) error {
	r.index.Digest = r.manifest.Increment.Definitions
	if r.index.Digest == r.before.digest && r.before.digest != "" {
		return nil
	}
	if fmt.Sprintf("%x", sha256.Sum256(definitions)) != r.index.Digest {
		return errors.New("the definitions do not match their digest")
	}
	f, err := r.file.add(definitions)
	if err != nil {
		return err
	}
	r.index.Definitions = &f
	return nil
}

// take stores one block of the increment.
func (r *round) take(a *arrival, data []byte) error {
	switch {
	case a.Down:
		return errors.New("the increment has a block for a queue that is down")
	case a.Source.InTable():
		return r.takeTable(a, data)
	case a.Source.Stream:
		return r.takeStream(a, data)
	}
	b, records, err := r.file.addRecords(data)
	if err != nil {
		return err
	}
	a.Blocks = append(a.Blocks, b)
	a.Lacking -= int64(len(records))
	for i := range records {
		for _, note := range records[i].Notes {
			if note != 0 {
				a.newNotes = append(a.newNotes, note)
			}
		}
	}
	return nil
}

func (r *round) takeStream(a *arrival, data []byte) error {
	items, messages, err := archive.ParseIncrementItems(data)
	if err != nil {
		return err
	}
	a.received += int64(messages)
	var chunks []byte
	for _, it := range items {
		switch it.Kind {
		case archive.Restart:
			if a.Mark != (archive.StreamMark{}) {
				a.Reset, a.Mark, a.TailSum = true, archive.StreamMark{}, ""
			}
		case archive.Chunk:
			chunks = it.Append(chunks)
		case archive.Mark:
			a.Mark, err = archive.ParseMark(it)
			if err != nil {
				return err
			}
		default:
			a.tail = it.Append(a.tail)
			a.ended = it.Kind == archive.End
		}
	}
	if chunks != nil {
		b, err := r.file.addChunks(chunks)
		if err != nil {
			return err
		}
		a.Blocks = append(a.Blocks, b)
	}
	if a.ended {
		return r.endStream(a)
	}
	return nil
}

// endStream stores the tail of a stream, unless the copy has the same.
func (r *round) endStream(a *arrival) error {
	tail := a.tail
	a.tail = nil
	sum := fmt.Sprintf("%x", sha256.Sum256(tail))
	if sum == a.TailSum {
		return nil
	}
	b, err := r.file.addBlock(tail)
	if err != nil {
		return err
	}
	a.Tail, a.TailSum = []block{b}, sum
	return nil
}

func (r *round) takeTable(a *arrival, data []byte) error {
	entries, err := archive.Parse(nil, data)
	if err != nil {
		return err
	}
	if a.tableSum == nil {
		a.tableSum = sha256.New()
	}
	a.tableSum.Write(data)
	b, err := r.file.addBlock(data)
	if err != nil {
		return err
	}
	b.Messages = int64(len(entries))
	a.Tail = append(a.Tail, b)
	return nil
}

// endTable takes the blocks of a table out of the file again if the copy has the same. They are the file's last frames, because
// the blocks of a table arrive together. The arrival may be nil, or no table.
func (r *round) endTable(a *arrival) error {
	if a == nil || a.tableSum == nil {
		return nil
	}
	if a.TailSum != "" {
		return fmt.Errorf("the blocks of %s do not follow each other", a.Source)
	}
	a.TailSum = fmt.Sprintf("%x", a.tableSum.Sum(nil))
	if a.TailSum != a.earlier.TailSum {
		return nil
	}
	first := a.Tail[0].frame
	a.Tail = nil
	return r.file.takeBack(first)
}

// end lists the changes, and sums up the point.
func (r *round) end() {
	x, increment := &r.index, r.manifest.Increment
	x.ClusterID, x.Cluster, x.Runs, x.Positions = increment.ClusterID, r.manifest.Cluster, increment.Runs, r.manifest.Positions
	x.Unreached = strings.Join(increment.Unreached, ", ")
	unlisted := maps.Clone(r.before.copies)
	for i := range r.arrivals {
		a := &r.arrivals[i]
		delete(unlisted, a.Key)
		if a.Source.Stream && !a.Down && !a.ended {
			a.Lacking = max(a.Source.Messages-a.heldMessages(), 1)
		}
		if a.isNew || a.Reset || a.facts != a.earlier.facts || len(a.Gone)+len(a.Blocks)+len(a.Tail) > 0 {
			x.Changes = append(x.Changes, a.change)
		}
		x.count(&a.facts)
	}
	for _, key := range slices.Sorted(maps.Keys(unlisted)) {
		f := unlisted[key].facts
		switch {
		case f.Source.InTable() && !r.hasTable:
		case f.Node != "" && slices.Contains(increment.DownNodes, f.Node):
			f = r.whileDown(f, false)
			if f != unlisted[key].facts {
				x.Changes = append(x.Changes, change{Key: key, facts: f})
			}
		default:
			x.Removed = append(x.Removed, key)
			continue
		}
		x.count(&f)
	}
	x.Complete = x.Lacking == 0 && increment.GateHeld
}

// heldMessages estimates how many messages of a stream the copy has after this round.
func (a *arrival) heldMessages() int64 {
	sum := a.received
	for i := range a.earlier.pieces {
		if !a.Reset && a.earlier.pieces[i].Next > a.First {
			sum += a.earlier.pieces[i].Messages
		}
	}
	return sum
}

// count adds a copy to the totals of a point.
func (p *Point) count(f *facts) {
	p.Messages += f.Source.Messages
	if f.Node == "" && !f.Source.Exchange && !f.Source.InTable() {
		p.Queues++
	}
	if !f.Down {
		p.Lacking += max(f.Lacking, 0)
	}
}

// changesAnything reports whether the round needs a file.
func (r *round) changesAnything() bool {
	x, before := &r.index, r.before
	samePositions := len(x.Positions)+len(before.positions) == 0 || reflect.DeepEqual(x.Positions, before.positions)
	return x.Definitions != nil || len(x.Changes)+len(x.Removed) > 0 || !samePositions ||
		(x.Complete && !before.Complete) || x.Exclude != before.Exclude || x.Unreached != before.Unreached || x.Lineage != before.Lineage
}

// notes returns the notes that the standby knows after the round, by the key of their copy.
func (r *round) notes() map[string]seqset.Set {
	all := map[string]seqset.Set{}
	for i := range r.arrivals {
		a := &r.arrivals[i]
		slices.Sort(a.newNotes)
		var added seqset.Set
		for _, note := range a.newNotes {
			added.Add(note)
		}
		if len(a.notes)+len(added) > 0 {
			all[a.Key] = a.notes.Union(added)
		}
	}
	return all
}

package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/plumbing/terminal"
)

const (
	// verifyInterval is how often each file is read again, to find damage before a disaster does.
	verifyInterval = 6 * time.Hour
	// verifyBytes limits what one upkeep reads again, so that a large directory delays neither folds nor removals.
	verifyBytes = 256 << 20
)

// upkeep verifies, folds and removes files beside the rounds.
type upkeep struct {
	*Follower
	running  sync.Mutex
	verified map[storedFile]time.Time // guarded by running; a file whose size or time changes counts as another
	points   []Point                  // guarded by Follower.mu: the points that can be read, oldest first
	ages     ages                     // guarded by Follower.mu
}

// Upkeep looks for damage, removes the files that are no longer needed, and folds the newest point if that is due.
func (f *Follower) Upkeep(ctx context.Context) {
	u := f.upkeep
	u.running.Lock()
	defer u.running.Unlock()
	err := u.verify(ctx)
	if err == nil {
		err = errors.Join(u.prune(), u.fold(ctx)) // in this order, because the fold may need the room
	}
	if ctx.Err() == nil {
		f.noteUpkeep(err)
	}
}

// verify sets damaged files aside. It reads the files that are new or have changed, and some of the others.
func (u *upkeep) verify(ctx context.Context) error {
	l, err := listFiles(u.Dir)
	if err != nil {
		return err
	}
	verified, budget := map[storedFile]time.Time{}, int64(verifyBytes)
	defer func() { u.verified = verified }()
	for _, file := range slices.Backward(l.files) {
		last, isKnown := u.verified[file]
		if isKnown && (time.Since(last) < verifyInterval || budget <= 0) {
			verified[file] = last
			continue
		}
		budget -= file.size
		err := cmp.Or(ctx.Err(), verifyFile(l.path(file)))
		if errors.Is(err, errDamaged) {
			u.Log.Error("a file is damaged, and is set aside", slog.Any("error", err))
			err = os.Rename(l.path(file), l.path(file)+damagedSuffix)
		}
		if err != nil {
			return err
		}
		verified[file] = time.Now()
	}
	return u.noticeLosses()
}

// noticeLosses names the points that can no longer be read. If the newest is among them, the next round copies anew.
func (u *upkeep) noticeLosses() error {
	u.turn.Lock()
	defer u.turn.Unlock()
	l, err := listFiles(u.Dir)
	if err != nil {
		return err
	}
	readable := map[uint64]bool{}
	for _, file := range l.readable() {
		readable[file.number] = true
	}
	if u.state.files > 0 && !readable[u.state.Number] {
		u.state = newState()
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	lost := slices.DeleteFunc(slices.Clone(u.points), func(p Point) bool { return readable[p.Number] })
	if len(lost) == 0 {
		return nil
	}
	u.points = slices.DeleteFunc(u.points, func(p Point) bool { return !readable[p.Number] })
	u.status.Lost = fmt.Sprintf("a damaged or missing file has cost %s between %s and %s", terminal.Counted(int64(len(lost)), "point"),
		FormatTime(lost[0].Time), FormatTime(lost[len(lost)-1].Time))
	u.Log.Error(u.status.Lost, slog.Bool("copies_anew", u.state.files == 0))
	if !readable[u.status.Point.Number] {
		u.status.Point, _ = newestComplete(u.points)
	}
	return nil
}

func newestComplete(points []Point) (Point, bool) {
	for _, p := range slices.Backward(points) {
		if p.Complete {
			return p, true
		}
	}
	return Point{}, false
}

// dueFold returns the number of the newest point and the bytes that it needs, if that point should be folded. room is what the
// volume would have free without any file of the directory.
func (u *upkeep) dueFold(room int64) (number uint64, bytes int64, isDue bool) {
	u.turn.Lock()
	defer u.turn.Unlock()
	s := u.state
	bytes = s.neededBytes()
	return s.Number, bytes, s.foldIsDue(bytes, room-s.filesBytes)
}

// fold writes a full file for the newest point, from the directory's own files.
func (u *upkeep) fold(ctx context.Context) error {
	l, err := listFiles(u.Dir)
	if err != nil {
		return err
	}
	free := freeBytes(u.Dir)
	number, bytes, isDue := u.dueFold(free + l.Size())
	if !isDue {
		return nil
	}
	if free < bytes+bytes/4 { // the rounds need the space more
		return fmt.Errorf("old files cannot be removed, because the disk has %s free and a new full file needs %s; enlarge the volume",
			terminal.Size(free), terminal.Size(bytes))
	}
	l, err = listFiles(u.Dir) // a round may have stored that point since the first listing
	if err != nil {
		return err
	}
	s, err := l.load(number)
	if err == nil {
		err = writeFull(ctx, u.Dir, s)
	}
	if errors.Is(err, errDamaged) {
		clear(u.verified) // the next upkeep finds the file
	}
	if err != nil {
		return fmt.Errorf("the fold of point %d failed: %w", number, err)
	}
	return u.reload()
}

// reload makes the newest point rest on the latest full file.
func (u *upkeep) reload() error {
	u.turn.Lock()
	defer u.turn.Unlock()
	l, err := listFiles(u.Dir)
	if err != nil {
		return err
	}
	s, err := l.load(u.state.Number)
	if err == nil {
		u.state = s
	}
	return err
}

// writeFull writes the full file of a point.
func writeFull(ctx context.Context, dir string, s *state) error {
	w := &fileWriter{dir: dir}
	defer w.close()
	definitions, err := s.definitions.read()
	if err != nil {
		return err
	}
	f, err := w.add(definitions)
	if err != nil {
		return err
	}
	x := &index{Point: s.Point, Runs: s.runs, Positions: s.positions, Digest: s.digest, Definitions: &f}
	for _, key := range slices.Sorted(maps.Keys(s.copies)) {
		c := change{Key: key, facts: s.copies[key].facts}
		if err := rewrite(ctx, w, s.copies[key], &c); err != nil {
			return err
		}
		x.Changes = append(x.Changes, c)
	}
	return w.commit(x, storedFile{number: s.Number, isFull: true}.name())
}

// rewrite stores the entries of a copy in new blocks, and lists those in a change.
func rewrite(ctx context.Context, w *fileWriter, from *copied, to *change) error {
	out := &batcher{emit: func(data []byte) (err error) {
		var b block
		if from.Source.Stream {
			b, err = w.addChunks(data)
		} else {
			b, _, err = w.addRecords(data)
		}
		to.Blocks = append(to.Blocks, b)
		return cmp.Or(err, ctx.Err())
	}}
	var err error
	if from.Source.Stream {
		err = from.eachItem(from.pieces, out.addItem)
	}
	records := &recordReader{from: from}
	for rank := archive.Rank(0); rank < archive.Ranks && err == nil; rank++ {
		err = records.each(rank, func(r *archive.Record) error {
			err := out.makeRoom(len(r.Payload))
			out.data = r.Append(out.data)
			return err
		})
	}
	if err := cmp.Or(err, out.flush()); err != nil {
		return err
	}
	for i := range from.tail {
		data, err := from.tail[i].read()
		if err != nil {
			return err
		}
		b := from.tail[i].block
		b.frame, err = w.add(data)
		if err != nil {
			return err
		}
		to.Tail = append(to.Tail, b)
	}
	return nil
}

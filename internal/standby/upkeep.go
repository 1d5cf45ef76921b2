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
	"syscall"
	"time"

	"amqpd/disk"
	"amqpd/internal/archive"
	"amqpd/internal/terminal"
)

const (
	// verifyInterval is how often each file is read again, to find damage before a disaster does.
	verifyInterval = 6 * time.Hour
	// verifyBytes limits what one upkeep reads again, so that a large directory delays neither folds nor removals.
	verifyBytes = 256 << 20
	// A point is folded when its files have twice the bytes that it needs and foldBytes more, or when it has foldFiles files.
	// So folds at most double what the standby writes.
	foldBytes = 1 << 20
	foldFiles = 10_000
)

// upkeep verifies, folds and removes files beside the rounds.
type upkeep struct {
	*Follower
	running  sync.Mutex
	verified map[storedFile]time.Time // guarded by running; a file whose size or time changes counts as another
	points   []Point                  // guarded by Follower.mu: the points that can be read, oldest first
}

// added notes a new point.
func (u *upkeep) added(p Point) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.points = append(u.points, p)
}

// Upkeep looks for damage, folds the newest point if that is due, and removes the files that are no longer needed.
func (f *Follower) Upkeep(ctx context.Context) {
	u := f.upkeep
	u.running.Lock()
	defer u.running.Unlock()
	err := u.verify(ctx)
	if err == nil {
		err = errors.Join(u.fold(ctx), u.prune())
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

// foldIsDue returns the number of the newest point and the bytes that it needs, if that point should be folded.
func (u *upkeep) foldIsDue() (number uint64, bytes int64, isDue bool) {
	u.turn.Lock()
	defer u.turn.Unlock()
	s := u.state
	bytes = s.neededBytes()
	return s.Number, bytes, s.files > 1 && (s.filesBytes > 2*bytes+foldBytes || s.files >= foldFiles)
}

// fold writes a full file for the newest point, from the directory's own files.
func (u *upkeep) fold(ctx context.Context) error {
	number, bytes, isDue := u.foldIsDue()
	if !isDue {
		return nil
	}
	free, err := disk.SystemFS{}.Free(u.Dir)
	if err == nil && int64(free) < bytes+bytes/4 { // the rounds need the space more
		return fmt.Errorf("old files cannot be removed, because the disk has %s free and a new full file needs %s; enlarge the volume",
			terminal.Size(int64(free)), terminal.Size(bytes))
	}
	l, err := listFiles(u.Dir)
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

// oldestKept returns the point that was the newest complete one at the beginning of the kept period. That period ends with the
// newest complete point, so the copy of a primary that is dead never ages.
func (u *upkeep) oldestKept() (Point, bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	newest, _ := newestComplete(u.points)
	later := slices.IndexFunc(u.points, func(p Point) bool { return p.Time.After(newest.Time.Add(-u.Keep)) })
	return newestComplete(u.points[:max(later, 0)])
}

// prune removes the files before the full file that the oldest kept point is read from, unless a command is reading the directory.
func (u *upkeep) prune() error {
	oldest, exists := u.oldestKept()
	if !exists {
		return nil
	}
	lock, err := lockDirectory(u.Dir, syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return nil
	}
	if err != nil {
		return err
	}
	defer lock.Close()
	l, err := listFiles(u.Dir)
	if err != nil {
		return err
	}
	chain := l.chain(oldest.Number)
	if chain == nil {
		return nil // the next upkeep notices the loss
	}
	if _, isVerified := u.verified[chain[0]]; !isVerified { // the fold has not been read back from the disk yet
		return nil
	}
	u.mu.Lock()
	u.points = slices.DeleteFunc(u.points, func(p Point) bool { return p.Number < chain[0].number })
	u.mu.Unlock()
	for _, file := range slices.Backward(l.files[:slices.Index(l.files, chain[0])]) { // a crash then leaves no round without its full file
		if err := os.Remove(l.path(file)); err != nil {
			return err
		}
	}
	return nil
}

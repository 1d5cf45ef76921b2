package standby

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"amqpd/internal/api/archive"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/disk"
	"amqpd/internal/plumbing/seqset"
)

// The defaults of Options.
const (
	DefaultInterval = 10 * time.Second
	DefaultKeep     = 24 * time.Hour
	DefaultBudget   = 64 << 20
)

const (
	// tableInterval is the time between two copies of the retained messages and wills, which the primary can only send whole.
	tableInterval = time.Minute
	// retryPause is the longest pause after a round that has failed, or whose gate did not hold.
	retryPause = 2 * time.Second
	// gateFailures is the number of rounds in a row whose gate may fail, before the next round sets archive.Request.HoldGate.
	gateFailures = 5
	// firstAttempts is the number of rounds in a row that may fail before a standby gives up its first point.
	firstAttempts = 3
	// lockName is the file that a running standby has locked.
	lockName = ".lock"
)

// Options configures a running standby.
type Options struct {
	Dir      string
	Primary  []nodeclient.Target // its nodes
	Interval time.Duration       // between the beginnings of two rounds
	Keep     time.Duration       // how far the points reach back from the primary's latest answer
	Budget   int64               // see archive.Request
	Exclude  string
	Log      *slog.Logger
}

// Addresses returns the URLs of the primary's nodes, without their users and passwords.
func (o *Options) Addresses() (addresses []string) {
	for _, target := range o.Primary {
		if address := withoutLogin(target); address != "" {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// Follower is the running standby.
type Follower struct {
	Options
	lock   io.Closer
	upkeep *upkeep
	clock  clock

	// turn is held for a round, and for any other use of the connection.
	turn      sync.Mutex
	primary   primary               // guarded by turn
	state     *state                // guarded by turn: the newest point, or an empty one
	number    uint64                // guarded by turn: the highest number that has been used
	runs      []string              // guarded by turn: those of the latest round, which may have written no file
	notes     map[string]seqset.Set // guarded by turn: by key. After a restart, the messages with notes are simply sent again
	lastTable time.Time             // guarded by turn
	confirmed time.Time             // guarded by turn: the time of the latest round
	unheld    int                   // guarded by turn: the rounds in a row that lacked nothing, but whose gate did not hold
	hasJumped bool                  // guarded by turn: this machine's clock was wrong in the latest round

	mu     sync.Mutex
	status Status // guarded by mu
}

// Start creates and locks the directory, and reads its newest point.
func Start(o Options) (*Follower, error) {
	o.Interval, o.Keep, o.Budget = cmp.Or(o.Interval, DefaultInterval), cmp.Or(o.Keep, DefaultKeep), cmp.Or(o.Budget, DefaultBudget)
	if err := prepareDirectory(o.Dir); err != nil {
		return nil, err
	}
	lock, err := disk.SystemFS{}.Lock(filepath.Join(o.Dir, lockName), "")
	if errors.As(err, new(*disk.LockedError)) {
		return nil, fmt.Errorf("another standby is running in %s", o.Dir)
	}
	if err != nil {
		return nil, err
	}
	f := &Follower{Options: o, lock: lock, primary: primary{targets: o.Primary}}
	f.upkeep = &upkeep{Follower: f, verified: map[storedFile]time.Time{}}
	if err := f.resume(); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return f, nil
}

// prepareDirectory creates a private directory. It refuses the data directory of a node, which has a socket of the same name.
func prepareDirectory(dir string) error {
	if err := disk.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if _, err := os.Stat(filepath.Join(dir, "FORMAT")); err == nil {
		return fmt.Errorf("%s is the data directory of a node; give the standby a directory of its own", dir)
	}
	return nil
}

// resume removes what a killed standby has left, and continues from the newest point.
func (f *Follower) resume() error {
	leftovers, _ := filepath.Glob(filepath.Join(f.Dir, partPattern)) // the pattern is valid
	for _, path := range leftovers {
		_ = os.Remove(path) // a leftover only takes space
	}
	saved, _ := readStatus(f.Dir) // a new directory has none
	f.status = Status{ID: cmp.Or(saved.ID, rand.Text()[:8]), Interval: f.Interval, Keep: f.Keep, Exclude: f.Exclude}
	f.status.Primary = f.Addresses()
	if saved.ClusterID != "" { // a promotion asks these addresses, so a mistyped URL must not replace those that have worked
		f.status.Primary = saved.Primary
	}
	d, err := Open(f.Dir)
	if err != nil {
		return err
	}
	defer d.Close()
	f.number, f.state = d.highest, newState()
	f.status.ClusterID, f.status.Lineage, f.status.Cluster = saved.ClusterID, saved.Lineage, saved.Cluster
	if n := len(d.points); n > 0 {
		last := &d.points[n-1]
		f.status.ClusterID, f.status.Lineage, f.status.Cluster = last.ClusterID, cmp.Or(last.Lineage, saved.Lineage), last.Cluster
	}
	if d.chain(d.highest) != nil { // otherwise upkeep names the damage, and the first round copies anew
		f.state, err = d.load(d.highest)
		if err != nil {
			return err
		}
	}
	f.runs = f.state.runs
	f.upkeep.points = slices.Clone(d.points)
	for _, file := range d.unreadable { // so that the first upkeep names them as lost
		f.upkeep.points = append(f.upkeep.points, Point{Number: file.number, Time: file.modified})
	}
	slices.SortStableFunc(f.upkeep.points, func(a, b Point) int { return cmp.Compare(a.Number, b.Number) })
	if newest, err := d.Choose(time.Time{}); err == nil {
		f.status.Point = d.confirmed(newest, saved)
	}
	f.clock.last, f.clock.ahead = f.state.Time, saved.ClockAhead
	if f.status.Point.Time.After(f.clock.last) {
		f.clock.last = f.status.Point.Time
	}
	return nil
}

// Close releases the directory. Run must have returned.
func (f *Follower) Close() error {
	f.turn.Lock()
	defer f.turn.Unlock()
	f.primary.close()
	return f.lock.Close()
}

// Run takes rounds until ctx ends. It outlasts every failure, and logs each when it begins.
//
// The exception is a standby that cannot make its first point. Its primary knows nothing of that standby and raises no alert,
// so Run returns the reason, and the exit of the process shows the mistake.
func (f *Follower) Run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	wake := make(chan struct{}, 1)
	background.Go(func() {
		for range wake {
			f.Upkeep(ctx)
		}
	})
	defer close(wake)
	defer cancel()
	failures := 0
	for ctx.Err() == nil {
		began := time.Now()
		point, err := f.Round(ctx, false)
		failures++
		if err == nil {
			failures = 0
		}
		if failures >= firstAttempts && ctx.Err() == nil && f.preventsFirstPoint(err) {
			return fmt.Errorf("the standby cannot make its first point: %s", oneLine(err))
		}
		select {
		case wake <- struct{}{}:
		default:
		}
		pause := f.Interval - time.Since(began)
		switch {
		case err == nil && point.Lacking > 0:
			continue
		case err != nil || !point.Complete:
			pause = min(f.Interval, retryPause)
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
	return nil
}

// preventsFirstPoint reports whether a failed round leaves no hope for a first complete point. Once a part of the first copy has
// arrived, the URL and the login are right, and only the standby's own disk is such a reason.
func (f *Follower) preventsFirstPoint(failure error) bool {
	f.turn.Lock()
	defer f.turn.Unlock()
	return f.number == 0 || (isOwnDisk(failure) && f.Status().Point.Number == 0)
}

// Round fetches and stores one increment, and returns the newest point with the times of this round. withTable copies the
// retained messages even if their last copy is recent.
func (f *Follower) Round(ctx context.Context, withTable bool) (Point, error) {
	f.turn.Lock()
	defer f.turn.Unlock()
	request := f.request()
	request.Table = request.Table || withTable
	request.HoldGate = f.unheld >= gateFailures
	var point Point
	err := f.primary.try(ctx, func(node *nodeclient.Client) error {
		began := time.Now()
		return fetch(ctx, node, request, func(increment *archive.Reader) (err error) {
			point, err = f.store(increment, request, began)
			return err
		})
	})
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, errVolumeFull) {
		err = errVolumeFull
	}
	f.unheld++
	if err != nil || point.Complete || point.Lacking > 0 {
		f.unheld = 0
	}
	if ctx.Err() == nil {
		f.noteRound(point, err)
	}
	return point, err
}

// request says what the standby has. REQUIRES turn.
func (f *Follower) request() *archive.Request {
	r := &archive.Request{
		Budget: f.Budget, Runs: f.runs, Definitions: f.state.digest, Exclude: f.Exclude, Held: map[string]archive.Held{},
		Table: f.state.files == 0 || time.Since(f.lastTable) >= tableInterval,
	}
	for key, c := range f.state.copies {
		if c.Doubtful || c.Source.InTable() {
			continue
		}
		held := archive.Held{Run: c.Run, Entries: c.held().Pack(), Notes: f.notes[key].Pack(), Lacking: c.Lacking}
		if c.Mark != (archive.StreamMark{}) {
			held.Stream = &c.Mark
		}
		r.Held[key] = held
	}
	return r
}

// store writes an increment to a file, unless it changes nothing. REQUIRES turn.
func (f *Follower) store(increment *archive.Reader, request *archive.Request, began time.Time) (Point, error) {
	known := f.Status()
	found := increment.Manifest.Increment
	if err := known.checkPrimary(found.Lineage, found.ClusterID); err != nil {
		return Point{}, err
	}
	took := time.Since(began)
	now := f.date(increment.Manifest.Created) // the nodes have taken their snapshots before the manifest arrives
	f.upkeep.answered(now)
	r := &round{before: f.state, confirmed: cmp.Or(f.confirmed, f.state.Time), hasTable: request.Table, file: &fileWriter{dir: f.Dir}}
	defer r.file.close()
	if err := r.read(increment); err != nil {
		return Point{}, err
	}
	x := &r.index
	x.Number, x.Began, x.Time, x.Exclude = f.state.Number, now.Add(-took-time.Millisecond), now, f.Exclude
	x.Lineage = cmp.Or(found.Lineage, known.Lineage)
	if r.changesAnything() {
		x.Number = f.number + 1
		if err := f.commit(r); err != nil {
			return Point{}, err
		}
	}
	f.runs, f.notes, f.confirmed = x.Runs, r.notes(), now
	if request.Table {
		f.lastTable = began
	}
	return x.Point, nil
}

// date returns the time of a round whose answer the primary has begun at a time of its own clock. REQUIRES turn.
func (f *Follower) date(primary time.Time) time.Time {
	wall := time.Now()
	date, hasJumped := f.clock.date(wall, primary)
	if hasJumped && !f.hasJumped {
		f.Log.Warn("this machine's clock has jumped, so the points get their times from the primary's clock until both agree again",
			slog.String("clock", FormatTime(wall)), slog.String("point", FormatTime(date)))
	}
	f.hasJumped = hasJumped
	return date
}

// commit makes a round the newest point. REQUIRES turn.
func (f *Follower) commit(r *round) error {
	if err := r.checkReserve(freeBytes(f.Dir)); err != nil {
		return err
	}
	file := storedFile{number: r.index.Number, isFull: f.state.files == 0}
	if err := r.file.commit(&r.index, file.name()); err != nil {
		return err
	}
	f.number = file.number
	f.upkeep.added(r.index.Point)
	if err := f.state.apply(&r.index, filepath.Join(f.Dir, file.name()), r.file.size); err != nil {
		f.state = newState()
		return err
	}
	f.state.settle()
	return nil
}

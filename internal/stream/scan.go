package stream

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// After a start the scan reads scanFirst bytes, which covers a small node, and then leaves the disk to the
	// clients for scanRest. It pauses for scanPause after each scanBurst bytes, which limits it to 4 MiB/s.
	// Opening a file counts as scanFileCost bytes.
	scanFirst    = 8 << 20
	scanRest     = time.Hour
	scanBurst    = 512 << 10
	scanPause    = 125 * time.Millisecond
	scanFileCost = 32 << 10
	// A segment that could not be repaired is read again after a pause that doubles up to scanRetryMax.
	scanRetryMax = 24 * time.Hour
	// replicaPoll is the time between two requests for a damaged record while another replica is down. That replica may
	// be about to leave the cluster when it returns, so the repair cannot wait for the next retry.
	replicaPoll = time.Second
)

// scanner reads the segments once, and slowly. Damage is then found and repaired while the other
// replicas still have the records, and not when a consumer needs them. It also rebuilds the indexes.
type scanner struct {
	s     *Set
	read  int64 // bytes since the last pause
	total int64 // before it

	unrepaired []scanned // segments with damaged records, until every other replica has answered a request for them
	polled     time.Time // when those were last requested
}

type scanned struct {
	l *Log
	g *segment
}

var errStopped = errors.New("the set of streams is closed")

func (s *Set) scan(logs []*Log) {
	c := scanner{s: s}
	if !c.pause(s.limits.scanDelay) {
		return
	}
	var todo []scanned
	for _, l := range logs {
		l.mu.Lock()
		for _, g := range l.segments {
			if g.start > 0 {
				todo = append(todo, scanned{l, g})
			}
		}
		l.mu.Unlock()
	}
	// A node that restarts before the scan ends must not always miss the same segments.
	rand.Shuffle(len(todo), func(i, j int) { todo[i], todo[j] = todo[j], todo[i] })
	for retry := 2 * s.limits.scanDelay; len(todo) > 0; retry = min(2*retry, scanRetryMax) {
		var again []scanned
		for _, next := range todo {
			intact, err := c.segment(next.l, next.g)
			switch {
			case errors.Is(err, errStopped):
				return
			case next.g.gone.Load() || next.l.deleted.Load():
			case err != nil:
				s.log.Warn("a segment of a stream cannot be checked", "file", s.files.path(next.l.number, next.g.first, segmentSuffix), "err", err)
				again = append(again, next)
			case !intact && s.o.FetchRecord != nil:
				again = append(again, next)
				if !slices.Contains(c.unrepaired, next) {
					c.unrepaired = append(c.unrepaired, next)
				}
			}
		}
		if todo = again; len(todo) > 0 && !c.pause(retry) {
			return
		}
	}
}

// rest is the pause for the bytes that were read since the last.
func (c *scanner) rest() bool {
	d := scanPause * time.Duration(c.read) / scanBurst
	if c.total < scanFirst && c.total+c.read >= scanFirst {
		d = scanRest
	}
	c.total, c.read = c.total+c.read, 0
	return c.pause(d)
}

// pause waits, and meanwhile repairs records from the replicas that return. It reports false if the Set is closed first.
func (c *scanner) pause(d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	for {
		var poll <-chan time.Time
		if len(c.unrepaired) > 0 {
			poll = time.After(time.Until(c.polled.Add(replicaPoll)))
		}
		select {
		case <-c.s.stop:
			return false
		case <-timer.C:
			return true
		case <-poll:
			c.unrepaired = slices.DeleteFunc(c.unrepaired, scanned.repair)
			c.polled = time.Now()
		}
	}
}

// repair reads the damaged records of a segment again, which repairs them. It returns false while a replica that may have
// them is down.
func (x scanned) repair() (done bool) {
	x.l.repairing.Lock()
	holes := slices.Sorted(maps.Keys(x.g.holes))
	x.l.repairing.Unlock()
	if len(holes) == 0 || x.g.gone.Load() || x.l.deleted.Load() {
		return true
	}
	if record, err := x.l.set.o.FetchRecord(x.l.number, holes[0]); record == nil {
		return err == nil
	}
	r := x.l.Records(holes[0])
	defer r.Done()
	for range holes[len(holes)-1] - holes[0] + 1 {
		if record, err := r.Next(); record == nil || err != nil { // the next retry of the scan meets that error again
			break
		}
	}
	return true
}

// segment reads the synced records of g, and reports whether they are all intact now.
func (c *scanner) segment(l *Log, g *segment) (intact bool, err error) {
	r := l.readSegment(g)
	defer r.Done()
	end := r.c.limit
	var index slots
	for c.read += scanFileCost; r.c.position < end.position && !g.gone.Load(); r.position++ {
		if c.read >= scanBurst {
			r.Done() // an open file would keep the space of an expired segment
			if !c.rest() {
				return false, errStopped
			}
		}
		from := r.c.place
		record, _, err := r.fromSegment(nil, false)
		if err != nil {
			return false, err
		}
		if c.read += int64(len(record)); r.c.position >= r.hole.position {
			index.add(from, r.c.point)
		} else {
			c.read += scanFileCost // for the request to another node
		}
	}
	if len(index.b) > 0 && !g.gone.Load() {
		found := c.s.files.readIndex(l.number, g.first, end.place)
		if at := index.first * slotSize; int64(len(found)) < at || !bytes.HasPrefix(found[at:], index.b) {
			_ = c.s.files.writeIndex(l.number, g.first, index) // only a hint
			if g.gone.Load() {                                 // the mover may have removed the old one meanwhile
				_ = c.s.files.fs.Remove(c.s.files.path(l.number, g.first, indexSuffix))
			}
		}
	}
	l.repairing.Lock()
	defer l.repairing.Unlock()
	g.suspect.Store(len(g.holes) > 0)
	return len(g.holes) == 0, nil
}

// readSegment returns a reader whose fromSegment passes the records that g has synced.
func (l *Log) readSegment(g *segment) *Reader {
	r := l.Records(g.first)
	l.mu.Lock()
	defer l.mu.Unlock()
	r.g, r.c = g, cursor{point: g.begin(), limit: g.end}
	return r
}

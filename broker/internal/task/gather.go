package task

import "time"

// Channels that commit in a loop get their replies together, and come back one by one. If the first started a round of
// replication by itself, every node would sync for that one, and the others would wait behind it. So it waits for them.
const (
	// gatherTime is how long after their replies the channels are waited for.
	gatherTime = 2 * time.Millisecond
	// gatherLeast is the number of replies from which that pays, and gatherMost the number of commits that are enough.
	gatherLeast = 4
	gatherMost  = 64
	// gatherRest is how long nothing waits after most channels have not come back.
	gatherRest = 50 * time.Millisecond
)

// gathering is a Scheduler's estimate of the commits that are about to arrive.
type gathering struct {
	replies   int         // to commits, since the last EndBatch
	returning int         // channels that have had a reply, and whose next commit is not launched
	until     time.Time   // when returning expires
	restUntil time.Time   // see gatherRest
	timer     *time.Timer // set while commits wait
}

// EndBatch is Launch, except that commits may wait up to gatherTime for others. The reader must run posted functions, or
// call Launch before it blocks.
func (s *Scheduler) EndBatch() {
	if s.gathering.replies+s.gathering.returning == 0 || !s.gathers(time.Now()) {
		s.Launch()
	}
}

// gathers reports whether the unlaunched tasks go on waiting.
func (s *Scheduler) gathers(now time.Time) bool {
	g, waiting := &s.gathering, len(s.unlaunched)
	if !now.Before(g.until) {
		if g.timer != nil && waiting < g.returning/2 {
			g.restUntil = now.Add(gatherRest)
		}
		g.returning = 0
	}
	if g.replies > 0 && g.timer == nil && !now.Before(g.restUntil) {
		g.until = now.Add(gatherTime)
	}
	if now.Before(g.until) {
		g.returning += g.replies
	}
	g.replies = 0
	if waiting == 0 || g.returning < gatherLeast || waiting >= min(g.returning, gatherMost) {
		return false
	}
	for _, t := range s.unlaunched {
		if !t.wait.gathers() {
			return false
		}
	}
	if g.timer == nil {
		g.timer = time.AfterFunc(g.until.Sub(now), func() { s.Host.Post(s.EndBatch) })
	}
	return true
}

func (w *wait) gathers() bool { return w.request != nil && w.request.Gathers() }

// launched records that n waits have begun.
func (g *gathering) launched(n int) {
	g.returning = max(g.returning-n, 0)
	if g.timer != nil {
		g.timer.Stop()
		g.timer = nil
	}
}

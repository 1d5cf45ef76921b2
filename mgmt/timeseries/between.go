package timeseries

import (
	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
)

// A queue knows the highest counts that it had between two samples (broker.Peaks). A series keeps each such peak as the
// increase of a counter, because a counter takes no space and no visit while nothing happens.

// peakCounters has, for each gauge whose peaks the queues know, the counter that keeps those peaks.
var peakCounters = map[Metric]Metric{Ready: readyPeaks, Unacked: unackedPeaks, Messages: messagesPeaks}

// higher returns the higher of each count.
func higher(a, b broker.Peak) broker.Peak {
	return broker.Peak{Ready: max(a.Ready, b.Ready), Unacked: max(a.Unacked, b.Unacked), Messages: max(a.Messages, b.Messages)}
}

// unseen returns the counts of a queue's peaks that no earlier sample has had. It compares the periods only with each other,
// because the queue's node has its own clock.
func (o *objectSeries) unseen(peaks *broker.Peaks) (news broker.Peak) {
	for i, p := range peaks {
		seen := o.seen
		switch {
		case p.Period == seen.Period:
			news = higher(news, broker.Peak{Ready: ifAbove(p.Ready, seen.Ready), Unacked: ifAbove(p.Unacked, seen.Unacked), Messages: ifAbove(p.Messages, seen.Messages)})
		case i == 0 && peaks[1].Period == seen.Period: // an earlier sample has had the whole period
		default:
			news = higher(news, p)
		}
	}
	o.seen = peaks[1]
	return news
}

func ifAbove(count, floor uint32) uint32 {
	if count > floor {
		return count
	}
	return 0
}

// putPeak records those counts of p that exceed both the sample at Unix time now and the sample before it. It reports
// whether there were any.
func (s *series) putPeak(keep retention, now int64, p broker.Peak) (changed bool) {
	for _, r := range [...]Reading{{Ready, int64(p.Ready)}, {Unacked, int64(p.Unacked)}, {Messages, int64(p.Messages)}} {
		var before, after int64
		for _, f := range metricTable[r.metric].sum {
			before += s.at(f, (now-Interval)*1000)
			after += s.at(f, now*1000)
		}
		if r.value <= max(before, after) {
			continue
		}
		counter := peakCounters[r.metric]
		s.put(keep, now, counter, s.at(counter, (now-Interval)*1000)+r.value)
		changed = true
	}
	return changed
}

// sampleQueues records the queues that have changed. The true peak of a sum of queues is unknown, but it is at least the peak
// of each queue. So a queue's peak also counts for its virtual host and for the totals.
func (s *Sampler) sampleQueues(view *meta.View, now int64) {
	byVhost := map[string]broker.Peak{}
	s.cursor = s.all.VisitQueues(s.cursor, func(q *broker.QueueSample) bool {
		changed := update(s, &s.queues, s.basic, q.ID, now, queueReadings(s.readings[:0], q))
		o := s.queues[q.ID]
		news := o.unseen(&q.Peaks)
		if now != baseline && s.putPeak(&o.series, s.basic, now, news) {
			changed = o
			byVhost[q.Vhost] = higher(byVhost[q.Vhost], news)
		}
		s.archive.queueChanged(view, q.ID, changed)
		return true
	})
	var total broker.Peak
	for name, p := range byVhost {
		total = higher(total, p)
		if v := s.vhosts[name]; v != nil && s.putPeak(&v.series, retainGlobal, now, p) {
			s.archive.vhostChanged(name, v)
		}
	}
	if s.putPeak(s.total, retainGlobal, now, total) {
		s.archive.totalChanged()
	}
}

// putPeak calls series.putPeak under the lock.
func (s *Sampler) putPeak(into *series, keep retention, now int64, p broker.Peak) bool {
	if p == (broker.Peak{}) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return into.putPeak(keep, now, p)
}

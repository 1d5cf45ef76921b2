package mgmt

import (
	"fmt"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"amqpd/internal/plumbing/kv"
	"amqpd/test/node/memcluster"
)

// backlogs returns the ready messages that a node's chart draws for the last ten minutes, by Unix ms. It leaves out the gaps.
func (n *fixture) backlogs(path string) map[int64]float64 {
	n.t.Helper()
	var answer struct {
		Ready struct {
			Samples []struct {
				chartSample
				Sample float64
			}
		} `json:"messages_ready_details"`
	}
	n.decode(&answer, "GET", "/api"+path+"?lengths_age=600&lengths_incr=5&samples_until=now", "")
	drawn := map[int64]float64{}
	for _, s := range answer.Ready.Samples {
		if s.Peak != nil {
			drawn[s.Timestamp] = *s.Peak
		} else if !s.Gap {
			drawn[s.Timestamp] = s.Sample
		}
	}
	return drawn
}

// An idle queue keeps its last peak, and its node tells that peak to every node that starts or reconnects.
func TestHistory_AllNodesShowTheSamePeaksAfterARollingRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	memcluster.Run(t, 3, func(w *memcluster.Cluster) {
		var apis [3]*fixture
		var stop [3]func()
		start := func(i int) {
			s := New(Options{Broker: w.Brokers[i], History: kv.New(filepath.Join(dir, fmt.Sprint(i)), kv.Options{})})
			apis[i], stop[i] = &fixture{s, w.T}, sync.OnceFunc(func() { s.Stop(w.T.Context()) })
			w.AtEnd(stop[i])
		}
		for i := range apis {
			start(i)
			apis[i].want(201, "", "PUT", fmt.Sprint("/api/queues/%2F/q", i), `{"durable":true,"node":"`+memcluster.Name(i)+`"}`)
		}
		// burst fills and purges the queue of node i between two samples. Each burst has its own size.
		want, size := map[string]map[int64]float64{}, 0
		burst := func(i int) {
			sample := time.Now().Truncate(5 * time.Second).Add(10 * time.Second)
			w.Pass(time.Until(sample) - 4*time.Second)
			size++
			queue := fmt.Sprint("q", i)
			for range size {
				apis[i].publish(queue, "m", "true")
			}
			apis[i].want(204, "", "DELETE", "/api/queues/%2F/"+queue+"/contents", "")
			if want[queue] == nil {
				want[queue] = map[int64]float64{}
			}
			want[queue][sample.UnixMilli()] = float64(size)
			w.Pass(15 * time.Second)
		}
		w.Pass(15 * time.Second)
		for i := range apis {
			burst((i + 1) % 3)
			burst((i + 2) % 3)
			stop[i]()
			w.Stop(i)
			burst((i + 1) % 3)
			w.Open(i)
			start(i)
			w.Pass(15 * time.Second)
			burst(i)
		}
		for i, n := range apis {
			shown := 0
			for queue, peaks := range want {
				for at, got := range n.backlogs("/queues/%2F/" + queue) {
					if got != peaks[at] {
						w.T.Errorf("node %d draws %v messages for %s at %d, want %v", i, got, queue, at, peaks[at])
					}
					if got > 0 {
						shown++
					}
				}
			}
			if shown != size-1 { // each node was down during one burst
				w.T.Errorf("node %d draws %d of %d peaks", i, shown, size)
			}
		}
	})
}

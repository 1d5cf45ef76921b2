package connlimit

import (
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"amqpd/internal/broker/parttest"
	"amqpd/internal/broker/peers/peer"
	"amqpd/internal/cluster/meta"
	"amqpd/internal/plumbing/testseed"
)

// limited is three nodes, on which the user "u" has a limit.
type limited struct {
	*parttest.Cluster
	nodes    []*Channels
	requests atomic.Int64
	delay    time.Duration // of the last node's answers
}

func channelLimit(n int64) meta.Command {
	return meta.PutUserLimit{User: "u", Limit: meta.Limit{Name: meta.MaxChannels, Value: n}}
}

func withLimit(t *testing.T, limit int64, test func(*testing.T, *limited)) {
	synctest.Test(t, func(t *testing.T) {
		random := testseed.New()
		w := &limited{Cluster: parttest.NewCluster(t, 3)}
		w.Apply(t, meta.PutUser{User: meta.User{Name: "u"}}, channelLimit(limit))
		for i, m := range w.Members {
			c := NewChannels(m.Node)
			c.Serve(func(Client) Counts {
				w.requests.Add(1)
				time.Sleep(time.Duration(random.IntN(1000)) * time.Microsecond)
				if i == 2 {
					time.Sleep(w.delay)
				}
				return Counts{}
			})
			w.nodes = append(w.nodes, c)
		}
		test(t, w)
	})
}

func (w *limited) open(node int) bool { return w.nodes[node].Open("u", 0) == nil }

func TestChannels_ChurnAsksOnce(t *testing.T) {
	withLimit(t, 100, func(t *testing.T, w *limited) {
		for i := range 300 {
			if !w.open(i % 3) {
				t.Fatal("refused")
			}
			w.nodes[i%3].Close("u", 1)
		}
		time.Sleep(2 * shareTime)
		synctest.Wait()
		if w.requests.Load() != 3*2 || len(w.nodes[0].users) > 0 {
			t.Errorf("%d requests, and %d users are left", w.requests.Load(), len(w.nodes[0].users))
		}
	})
}

func TestChannels_LimitIsExact(t *testing.T) {
	limit := int64(20)
	withLimit(t, limit, func(t *testing.T, w *limited) {
		random := rand.New(rand.NewPCG(1, 2))
		var open [3]int64
		for range 3000 {
			node, action := random.IntN(3), random.IntN(100)
			fits := open[0]+open[1]+open[2] < limit
			switch {
			case action == 0:
				limit = random.Int64N(40)
				w.Apply(t, channelLimit(limit))
			case action < 45 && open[node] > 0:
				w.nodes[node].Close("u", 1)
				open[node]--
			case w.open(node) != fits:
				t.Fatalf("node %d decides wrongly with %v of %d channels", node, open, limit)
			case fits:
				open[node]++
			}
		}
	})
}

// burst opens channels at once on the first nodes, and returns how many were admitted.
func (w *limited) burst(clients, nodes int) int64 {
	var opened atomic.Int64
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() {
			if w.open(i % nodes) {
				opened.Add(1)
			}
		})
	}
	all.Wait()
	return opened.Load()
}

func TestChannels_BurstFillsTheLimitExactly(t *testing.T) {
	const limit = 30
	for _, delay := range []time.Duration{0, 200 * time.Millisecond} {
		for _, c := range []struct{ clients, nodes int }{{limit, 3}, {limit + 1, 3}, {4 * limit, 3}, {limit + 1, 2}, {4 * limit, 2}} {
			withLimit(t, limit, func(t *testing.T, w *limited) {
				w.delay = delay
				began := time.Now()
				opened := w.burst(c.clients, c.nodes)
				took := time.Since(began)
				if opened != limit || took > 100*(delay+attemptPause) {
					t.Errorf("%+v, answers after %v: %d channels after %v", c, delay, opened, took)
				}
			})
		}
	}
}

// An earlier release knows no shares, so its request must end them.
func TestChannels_EarlierReleaseTakesSharesBack(t *testing.T) {
	withLimit(t, 100, func(t *testing.T, w *limited) {
		w.open(0)
		n, err := peer.Ask[struct{ Channels int64 }](w.Members[1].Node, "0", Service, Timeout, Client{User: "u"})
		w.nodes[1].update("u", func(u *user) { u.open = 99 })
		if err != nil || n.Channels != 1 || w.open(0) {
			t.Errorf("the count is %d (%v), or the limit is exceeded", n.Channels, err)
		}
	})
}

func TestChannels_NoShareWithoutAllAnswers(t *testing.T) {
	withLimit(t, 100, func(t *testing.T, w *limited) {
		w.Members[2].CutOff()
		if !w.open(0) || w.nodes[0].users["u"].share != nil {
			t.Error("the channel is refused, or its node has a share")
		}
	})
}

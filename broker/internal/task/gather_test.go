package task

import (
	"testing"
	"testing/synctest"
	"time"
)

// committer is a reader whose requests are answered as soon as they are sent.
type committer struct {
	*reader
	channel uint16
	sent    int
}

// ask reads n requests, each in a batch of its own.
func (c *committer) ask(n int, commits bool) {
	for range n {
		signal := new(Signal)
		send := func() {
			c.sent++
			signal.Fire()
		}
		c.channel++
		_ = c.Start(c.channel, func() error {
			c.Expect(request{signal, send, func() {}, commits}, func() {})
			return nil
		})
		c.EndBatch()
	}
}

// reply runs posted functions, like an idle reader, until all requests have their replies.
func (c *committer) reply() {
	for len(c.lines) > 0 {
		c.Idle()
		c.EndBatch()
	}
	c.sent = 0
}

func TestGather(t *testing.T) {
	for name, row := range map[string]struct {
		replies         int
		pause           time.Duration
		commits, others int
		sent            int // at once
		took            time.Duration
	}{
		"all come back":      {replies: 8, commits: 8, sent: 8},
		"one is missing":     {replies: 8, commits: 7, took: gatherTime},
		"part of the time":   {replies: 8, pause: gatherTime / 2, commits: 1, took: gatherTime / 2},
		"slow clients":       {replies: 8, pause: gatherTime, commits: 1, sent: 1},
		"few channels":       {replies: gatherLeast - 1, commits: 1, sent: 1},
		"very many channels": {replies: 1000, commits: gatherMost, sent: gatherMost},
		"another request":    {replies: 8, commits: 2, others: 1, sent: 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &committer{reader: newReader()}
				defer c.Pool.Close()
				c.ask(row.replies, true)
				c.reply()
				time.Sleep(row.pause)
				c.ask(row.commits, true)
				c.ask(row.others, false)
				sent, began := c.sent, time.Now()
				c.reply()
				took := time.Since(began)
				if sent != row.sent || took != row.took {
					t.Errorf("%d were sent at once and the rest after %v, want %d and %v", sent, took, row.sent, row.took)
				}
			})
		})
	}
}

func TestGather_RestsAfterWaitingInVain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &committer{reader: newReader()}
		defer c.Pool.Close()
		for round, want := range []int{0, 1, 0} {
			c.ask(8, true)
			c.reply()
			c.ask(1, true)
			if c.sent != want {
				t.Errorf("round %d: %d commits were sent at once, want %d", round, c.sent, want)
			}
			c.reply()
			time.Sleep(gatherRest / 2)
		}
	})
}

func TestGather_CloseSendsWhatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &committer{reader: newReader()}
		defer c.Pool.Close()
		c.ask(8, true)
		c.reply()
		c.ask(3, true)
		c.Close()
		if c.sent != 3 {
			t.Errorf("%d commits were sent, want 3", c.sent)
		}
	})
}

package mirror

import (
	"testing"

	"amqpd/internal/cluster/meta"
	"amqpd/internal/policy"
	"amqpd/queue"
	"amqpd/store"
)

// unsyncedLog counts the requests to sync it.
type unsyncedLog struct{ kicks int }

func (*unsyncedLog) End() store.LSN     { return 2 }
func (*unsyncedLog) Durable() store.LSN { return 1 }
func (u *unsyncedLog) KickSoon()        { u.kicks++ }

func TestDiskIsTimedOnlyForAWait(t *testing.T) {
	l := Lead(queue.New(1, true, policy.NewSettings(policy.Classic)), 1, &meta.Placement{Epoch: 1, InSync: meta.Nodes(1, 2)}, 0)
	var log unsyncedLog
	l.speeds().Disk(100, &log)
	l.AwaitPublished(200, nil)
	l.speeds().Disk(200, &log)
	l.speeds().Disk(250, &log)
	if takes, _ := l.speeds().ownDisk(250); takes != 50 || log.kicks != 1 {
		t.Errorf("the disk takes %d ms, after %d requests", takes, log.kicks)
	}
}

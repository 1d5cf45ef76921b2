package statekinds

import (
	"net/http"
	"testing"

	"amqpd/internal/api/statekinds"
	"amqpd/internal/cli/standby"
	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/node"
)

// The standby takes a point after each kind of state is made, and after each is used up. Every point equals a full backup.
func TestStandby_EveryPointEqualsABackup(t *testing.T) {
	t.Parallel()
	c := connect(t, amqpd.Start(t, withMQTT))
	s := points.Start(t, amqpd, points.URL(c.Node))
	for _, k := range statekinds.Kinds {
		samples[k.Name].make(c)
		s.Equals(c.Node)
	}
	_ = c.ch.Close()
	for _, k := range statekinds.Kinds {
		samples[k.Name].check(connect(t, c.Node))
		if k.Name == "stored offsets" {
			settleOffsets(t, c.Node)
		}
		s.Equals(c.Node)
	}
}

// settleOffsets stores the offsets of the sample's groups. After an acknowledgement the node does that a moment later, which could be
// between a point and the backup that it is compared with.
func settleOffsets(t *testing.T, n *node.Node) {
	t.Helper()
	for _, group := range []string{"none", "half"} {
		must.Await(t, func() (bool, any) { // the node refuses until the group's member has left
			status, text := n.Request(http.MethodPut, "/api/stream/%2F/groups/offsets/"+group, `{"offset":"next"}`)
			return status < http.StatusMultipleChoices, string(text)
		})
	}
}

// A point that was taken under traffic brings back every kind, although the primary has used all of them up since.
func TestStandby_RestoresAnEarlierPoint(t *testing.T) {
	t.Parallel()
	old, release := fill(t, amqpd.Start(t, withMQTT), every)
	s := points.Start(t, amqpd, points.URL(old.Node))
	traffic := startLedger(old)
	owed, point := traffic.soFar(), s.Take()
	traffic.stop()
	release()
	old.check(every)
	s.Take()
	c := connect(t, amqpd.Start(t, withMQTT))
	c.run(0, "restore", s.Dir, "--at", standby.FormatTime(point.Time))
	c.check(saved)
	c.account(owed)
}

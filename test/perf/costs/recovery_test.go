package costs

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"

	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/node"
)

// onlyRemoval waits until the bin has one removal, and returns its ID.
func onlyRemoval(s *site) string {
	var removals []struct{ ID string }
	must.Await(s.t, func() (bool, any) {
		must.OK(s.t, json.Unmarshal(s.ask(http.MethodGet, "/api/bin", nil), &removals))
		return len(removals) == 1, len(removals)
	})
	return removals[0].ID
}

// An operation is one message.
func undoPurge(s *site) float64 {
	s.backlog("work")
	s.ask(http.MethodDelete, "/api/queues/VHOST/work/contents", nil)
	id := onlyRemoval(s)
	cost := s.once(s.size, func() { s.command(nil, "undo", id, "--yes") })
	s.awaitDepth("work", s.size)
	return cost
}

// bringBack measures a command that brings back the queues of fillQueues. An operation is a queue with its binding and its message.
func bringBack(s *site, arguments ...string) float64 {
	cost := s.once(s.size, func() { s.command(nil, arguments...) })
	s.member(0).Shows(fmt.Sprint("/api/queues/", s.vhost, "/q", s.size-1), `"messages":1\b`)
	return cost
}

func undoVhost(s *site) float64 {
	fillQueues(s)
	s.ask(http.MethodDelete, "/api/vhosts/VHOST", nil)
	return bringBack(s, "undo", onlyRemoval(s), "--yes", "--access")
}

func restoreVhost(s *site) float64 {
	fillQueues(s)
	file := filepath.Join(s.t.TempDir(), "backup.tar.zst")
	s.command(nil, "backup", file)
	s.ask(http.MethodDelete, "/api/vhosts/VHOST", nil)
	return bringBack(s, "restore", file, "--vhost", s.vhost)
}

// A disaster makes the site's node the one that is promoted. The lost site and its standby have processes of their own,
// whose CPU time does not count.
type disaster struct {
	lost    *node.Node
	old     *site // the site's virtual host on the lost node
	standby *points.Standby
}

// prepareDisaster starts a primary that has the empty queue "work", and a standby that takes points only when asked.
func prepareDisaster(s *site) *disaster {
	d := &disaster{lost: amqpd.Start(s.t)}
	d.old = &site{t: s.t, members: []member{{Node: d.lost}}, size: s.size, vhost: s.vhost, ended: s.ended}
	d.old.create()
	d.old.declare("work", nil)
	d.standby = points.Start(s.t, amqpd, points.URL(d.lost), "--interval=1h")
	return d
}

// finish checks that the promoted site has all messages, and stops the other processes.
func (d *disaster) finish(s *site) {
	s.home = s.channel(0)
	s.awaitDepth("work", s.size)
	d.standby.Kill()
	d.lost.Kill()
}

// An operation is one message.
func promoteBacklog(s *site) float64 {
	d := prepareDisaster(s)
	defer d.finish(s)
	d.old.fill("work", s.size)
	d.standby.Take()
	d.lost.Kill()
	return s.once(s.size, func() { s.command(nil, "standby", "promote", d.standby.Dir, "--yes") })
}

// All messages have arrived after the promoted point. An operation is one message.
func recoverBacklog(s *site) float64 {
	d := prepareDisaster(s)
	defer d.finish(s)
	d.standby.Take()
	d.old.fill("work", s.size)
	d.lost.Kill()
	s.command(nil, "standby", "promote", d.standby.Dir, "--yes")
	d.lost.Restart()
	d.standby.Restart(points.URL(d.lost))
	d.old.command(nil, "standby", "close", "--yes")
	d.standby.Take()
	return s.once(s.size, func() { s.command(nil, "standby", "recover", d.standby.Dir, "--yes") })
}

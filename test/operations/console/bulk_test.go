package console

import (
	"fmt"
	"net/http"
	"testing"

	"amqpd/test/internal/must"
)

// hold takes a message from a queue and never settles it.
func (n *console) hold(queue string) {
	n.t.Helper()
	_, _, err := n.Channel().Get(queue, false)
	must.OK(n.t, err)
}

// queuesAre waits until exactly these queues exist.
func (n *console) queuesAre(names string) {
	n.t.Helper()
	must.Eventually(n.t, "the queues "+names, func() bool {
		var queues []struct{ Name string }
		n.api(http.MethodGet, "/queues?sort=name", nil, &queues)
		return fmt.Sprint(queues) == names
	})
}

func TestBulk_PurgeNamesFreshCounts(t *testing.T) {
	n := start(t)
	n.waitingQueue()
	n.queue("idle")
	n.queue("contents") // a browser would turn the purge of "." into the deletion of this one
	_, err := n.Channel().QueueDeclare(".", true, false, false, false, nil)
	must.OK(t, err)
	n.put(".", 1, "%d")
	n.declare("events", n.name(), map[string]any{"x-queue-type": "stream"})
	p := n.asGuest()
	p.fill("Refresh", "manually")
	p.visit("queues")
	p.press("Select this page")
	p.fits("bulk-selected", "queues")
	n.put("orders", 4, "%d")
	n.hold("orders")
	p.press("Purge")
	p.says("Discards 3 ready messages, 1 delayed message, 1 prepared message. Keeps 1 unacknowledged message.")
	p.says("a stream cannot be purged")
	p.says("a browser cannot address this name")
	p.fits("bulk-purge", "")
	n.put("idle", 1, "%d")
	p.press("Purge 1 queue")
	p.says("1 of 5 queues purged")
	n.Shows("/api/queues/%2F/orders?columns=messages", `"messages":1}`)
	n.Shows("/api/queues/%2F/idle?columns=messages", `"messages":1}`)
	n.queuesAre("[{.} {contents} {events} {idle} {orders}]")

	p.press("Select none")
	for _, step := range [][2]string{{"Pause", "paused"}, {"Resume", "running"}} {
		p.press("Select idle")
		p.press(step[0])
		p.press(step[0] + " 1 queue")
		p.closesDialog()
		n.Shows("/api/queues/%2F/idle?columns=state", step[1])
	}
}

// Neither a filter, nor another page, nor a queue that appears changes the selection.
func TestBulk_ActsOnlyOnWhatItNames(t *testing.T) {
	n := start(t)
	for _, name := range []string{"mail", "old-b", "old-c", "old-d"} {
		n.queue(name)
	}
	n.put("old-b", 2, "%d")
	n.hold("old-b")
	p := n.asGuest()
	p.expect("status of 404")
	p.follow("#/queues?filter=old&size=2&sort=name")
	p.press("Select this page")
	n.queue("old-a")
	p.says("old-a")
	p.fill("Filter", "mail")
	p.says("1 of 5 queues")
	n.must(http.MethodDelete, at("queues", "/", "old-c"), nil)
	p.press("Delete")
	p.says("Discards 1 ready message, 1 unacknowledged message.")
	p.says("it no longer exists")
	n.queue("old-c")
	p.press("Delete 1 queue")
	p.says("1 of 2 queues deleted")
	n.queuesAre("[{mail} {old-a} {old-c} {old-d}]")
}

func TestBulk_KeepsWhatIsNoLongerEmpty(t *testing.T) {
	nodes := cluster(t, 3)
	n := nodes[0]
	for _, name := range []string{"empty", "held", "ready"} {
		n.declare(name, "amqpd@n2", map[string]any{})
		n.declare(name+"-quorum", "amqpd@n2", quorum)
	}
	p := n.asGuest()
	p.expect("status of 400")
	p.visit("queues")
	p.press("Select this page")
	p.press("Delete")
	p.says("deleted only if it still is")
	for _, name := range []string{"held", "held-quorum", "ready", "ready-quorum"} {
		n.put(name, 1, "%d")
	}
	n.hold("held")
	n.hold("held-quorum")
	p.press("Delete 6 queues")
	p.says("2 of 6 queues deleted")
	p.says("The queue still holds messages")
	p.fits("bulk-failed", "")
	p.press("Close")
	p.says("4 queues selected")
	n.queuesAre("[{held} {held-quorum} {ready} {ready-quorum}]")

	nodes[1].Kill()
	p.says("amqpd@n2 is down")
	p.press("Delete")
	p.says("it cannot be deleted while its node is down")
	p.lacks("Discards an unknown number of messages")
	p.fits("bulk-unknown", "")
}

func TestBulk_ReportsMissingRights(t *testing.T) {
	n := start(t)
	n.queue("mine")
	n.queue("theirs")
	n.must(http.MethodPut, "/users/dev", map[string]any{"password": "pw", "tags": "management"})
	n.must(http.MethodPut, "/permissions/%2F/dev", map[string]any{"configure": "mine", "write": ".*", "read": ".*"})
	p := n.loggedIn("dev", "pw")
	p.expect("status of 401")
	p.expect("status of 400")
	p.visit("queues")
	p.press("Select this page")
	p.follow("#/queues?size=1&page=2")
	p.press("Delete")
	p.press("Delete 2 queues")
	p.says("1 of 2 queues deleted")
	p.until("the list to leave the page that is gone", "!location.hash.includes('page=')")
	p.says("This is not allowed for your user")
	n.queuesAre("[{theirs}]")
}

package standby

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/cli/standby"
	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/internal/proxy"
	"amqpd/test/node"
)

// siteQueues are the queues that the clients of both sites publish to. Only "worked" has a consumer all the time.
var siteQueues = map[string]amqp.Table{"worked": quorum, "waiting": quorum, "plain": nil, "log": asStream}

// business is the clients of a company with two sites. Its ledger follows their messages from site to site.
type business struct {
	t       *testing.T
	ledger  *ledger.Ledger
	clients sync.WaitGroup

	mu        sync.Mutex
	confirmed map[ledger.Message]time.Time // guarded by mu
	offsets   map[int64]string             // guarded by mu: the body that any site has delivered for an offset of the stream
}

func newBusiness(t *testing.T) *business {
	return &business{t: t, ledger: ledger.New(t.Errorf, ledger.RepeatsFlagged), confirmed: map[ledger.Message]time.Time{}, offsets: map[int64]string{}}
}

// start connects the clients to the nodes of a site. They work until that site ends their connections.
func (b *business) start(site []*node.Node, publisher string) {
	next := 0
	for queue, arguments := range siteQueues {
		ch := site[next%len(site)].Channel()
		next++
		_, err := ch.QueueDeclare(queue, true, false, false, false, arguments)
		must.OK(b.t, err)
		must.OK(b.t, ch.Confirm(false))
		b.clients.Go(func() { b.publish(ch, ledger.Message{Queue: queue, Publisher: publisher}) })
	}
	b.consume(site[1].Channel(), "worked")
	b.consume(site[2].Channel(), "log")
}

func (b *business) publish(ch *amqp.Channel, m ledger.Message) {
	for ; ; m.Number++ {
		b.ledger.Sent(m)
		body := fmt.Appendf(nil, "%s/%d", m.Publisher, m.Number)
		confirm, err := ch.PublishWithDeferredConfirm("", m.Queue, false, false, amqp.Publishing{DeliveryMode: 2, Body: body})
		if err != nil || !confirm.Wait() {
			return
		}
		b.ledger.Answered(m, true)
		b.mu.Lock()
		b.confirmed[m] = time.Now()
		b.mu.Unlock()
		time.Sleep(2 * time.Millisecond)
	}
}

// consume enters the deliveries of a queue in the ledger, and those of the stream in b.offsets, until the channel ends.
func (b *business) consume(ch *amqp.Channel, queue string) {
	var arguments amqp.Table
	if queue == "log" {
		arguments = amqp.Table{"x-stream-offset": "first"}
	}
	must.OK(b.t, ch.Qos(100, 0, false))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, arguments)
	must.OK(b.t, err)
	b.clients.Go(func() {
		for d := range deliveries {
			if offset, isStream := d.Headers["x-stream-offset"].(int64); isStream {
				b.noteOffset(offset, string(d.Body))
			} else {
				b.ledger.Delivered(ledger.Parse(queue, string(d.Body)), d.Redelivered)
			}
			_ = d.Ack(false) // if the connection has ended, the message comes again
		}
	})
}

func (b *business) noteOffset(offset int64, body string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if earlier, known := b.offsets[offset]; known && earlier != body {
		b.t.Errorf("the offset %d names both %s and %s", offset, earlier, body)
	}
	b.offsets[offset] = body
}

// awaitConfirms waits until each queue has confirmed 50 more messages.
func (b *business) awaitConfirms() {
	since := time.Now()
	must.Await(b.t, func() (bool, any) {
		b.mu.Lock()
		defer b.mu.Unlock()
		counts, done := map[string]int{}, 0
		for m, at := range b.confirmed {
			if at.Before(since) {
				continue
			}
			counts[m.Queue]++
			if counts[m.Queue] == 50 {
				done++
			}
		}
		return done == len(siteQueues), counts
	})
}

// stall is a tap that stops its proxy for good after a number of bytes.
type stall struct {
	left    atomic.Int64
	reached func()
	end     <-chan struct{}
}

func (s *stall) Write(p []byte) (int, error) {
	if s.left.Add(-int64(len(p))) < 0 {
		s.reached()
		<-s.end
	}
	return len(p), nil
}

// interruptPromotion kills a promotion in the middle of the messages.
func interruptPromotion(t *testing.T, dir, login string, target *node.Node) {
	reached := make(chan struct{})
	tap := &stall{reached: sync.OnceFunc(func() { close(reached) }), end: t.Context().Done()}
	tap.left.Store(3 * node.MB)
	link := proxy.Options{Tap: tap}.New(t, target.HTTP)
	var out strings.Builder
	promotion := amqpd.Command("standby", "promote", dir, "--yes", "--url", "http://"+login+"@"+link.Addr)
	promotion.Stdout, promotion.Stderr = &out, &out
	must.OK(t, promotion.Start())
	ended := make(chan error, 1)
	go func() { ended <- promotion.Wait() }()
	select {
	case <-reached:
		must.OK(t, promotion.Process.Kill())
		<-ended
		link.Cut()
	case err := <-ended:
		t.Fatalf("the promotion has ended before its interruption: %v\n%s", err, &out)
	}
}

func refusesClients(t *testing.T, site []*node.Node) {
	t.Helper()
	for _, n := range site {
		if _, err := n.Dial(); err == nil {
			t.Errorf("%s takes a client", n.Addr)
		}
	}
}

func setAdministrator(n *node.Node, password string) {
	n.Ask(http.MethodPut, "/api/users/admin", `{"password":"`+password+`","tags":"administrator"}`)
	n.Ask(http.MethodPut, "/api/permissions/%2F/admin", `{"configure":".*","write":".*","read":".*"}`)
}

// Site A burns down under load, and B is promoted. When A returns, its last messages are recovered. Then a switchover
// under load leads back to a rebuilt site A.
func TestSites_DisasterPromotionAndSwitchoverBack(t *testing.T) {
	t.Parallel()
	const ballast = 6000 // messages of 1 KB, so that a promotion can be interrupted among them
	siteA, siteB := amqpd.StartCluster(t, 3).Nodes, amqpd.StartCluster(t, 3).Nodes
	setAdministrator(siteA[0], "of-a")
	setAdministrator(siteB[0], "of-b")
	fill(t, siteA[0], "ballast", quorum, "b", ballast, 1000)
	b := newBusiness(t)
	b.start(siteA, "at-a")
	s := points.Start(t, amqpd, points.URL(siteA...), "--interval=1h")
	b.awaitConfirms()
	s.Take()
	promote := []string{"standby", "promote", s.Dir, "--yes", "--url", "http://admin:of-b@" + siteB[0].HTTP}
	says(t, run(t, 1, promote...), "the primary still serves clients", "nothing was changed")

	b.awaitConfirms()
	last := s.Take()
	b.awaitConfirms() // the promotion lacks these messages
	for _, n := range siteA {
		n.Kill()
	}
	b.clients.Wait()

	fill(t, siteB[1], "rehearsed", nil, "r", 1, 10)
	says(t, run(t, 1, promote...), "must have no messages", "'rehearsed'")
	siteB[1].Ask(http.MethodDelete, "/api/queues/%2F/rehearsed", "")
	interruptPromotion(t, s.Dir, "admin:of-b", siteB[0])
	refusesClients(t, siteB)
	out := run(t, 0, promote...)
	says(t, out, "was interrupted", "Promoted the point of "+standby.FormatTime(last.Time), "standby close --wait --url", siteA[2].HTTP)
	for password, works := range map[string]bool{"of-a": true, "of-b": false} { // the point has replaced the caller's own password
		_, code := amqpd.Run(t, "status", "--url", "http://admin:"+password+"@"+siteB[0].HTTP)
		must.Equal(t, code == 0, works)
	}

	b.start(siteB, "at-b")
	for _, n := range siteA {
		n.Launch()
	}
	for _, n := range siteA {
		n.AwaitReady()
	}
	s.Restart(points.URL(siteA...))
	run(t, 0, "standby", "close", "--wait", "--yes", "--url", points.URL(siteA...))
	s.Take()
	says(t, run(t, 0, "standby", "recover", s.Dir, "--yes", "--url", points.URL(siteB[2])), "Recovered")
	s.Kill()
	for _, n := range siteA {
		n.Kill()
	}

	rebuilt := amqpd.StartCluster(t, 3).Nodes
	back := points.Start(t, amqpd, points.URL(siteB...))
	back.Take()
	b.awaitConfirms()
	says(t, run(t, 1, "standby", "switch", back.Dir, "--yes", "--url", points.URL(siteB[1])), "the target is the primary itself")
	b.awaitConfirms()
	says(t, run(t, 0, "standby", "switch", back.Dir, "--yes", "--url", points.URL(rebuilt[0])), "Switched over")
	b.clients.Wait()
	refusesClients(t, siteB)

	rebuilt[0].Shows("/api/queues/%2F/ballast", fmt.Sprintf(`"messages":%d\b`, ballast))
	ledger.Audit(t, func() { b.audit(rebuilt) })
}

// audit reads all queues at the last site. No confirmed message may be missing.
func (b *business) audit(site []*node.Node) {
	seenBefore := b.offsets
	b.offsets = map[int64]string{}
	for queue := range siteQueues {
		b.consume(site[1].Channel(), queue)
	}
	must.Await(b.t, func() (bool, any) {
		b.mu.Lock()
		defer b.mu.Unlock()
		inStream := map[ledger.Message]bool{}
		for _, body := range b.offsets {
			inStream[ledger.Parse("log", body)] = true
		}
		for m := range b.confirmed {
			if !inStream[m] && !b.ledger.Arrived(m) {
				return false, fmt.Sprint(m, " is missing")
			}
		}
		return true, nil
	})
	b.mu.Lock()
	defer b.mu.Unlock()
	b.t.Log(b.ledger)
	var offsets []int64
	for offset, body := range b.offsets {
		offsets = append(offsets, offset)
		if earlier, known := seenBefore[offset]; known && earlier != body {
			b.t.Errorf("the offset %d was %s, and is %s now", offset, earlier, body)
		}
	}
	slices.Sort(offsets)
	fromA, _ := slices.BinarySearch(offsets, 1<<40)
	for i, offset := range offsets { // the promotion makes the offsets jump, and the switchover does not
		if i < fromA {
			must.Equal(b.t, ledger.Parse("log", b.offsets[offset]), ledger.Message{Queue: "log", Publisher: "at-a", Number: int(offset)})
		} else {
			must.Equal(b.t, offset, offsets[fromA]+int64(i-fromA))
		}
	}
}

// A primary without messages passes the check for an empty target, and must not be closed for its own sake.
func TestSwitch_RefusesThePrimaryAsItsTarget(t *testing.T) {
	t.Parallel()
	n := amqpd.Start(t)
	s := points.Start(t, amqpd, points.URL(n))
	s.Take()
	client := n.Channel()
	says(t, run(t, 1, "standby", "switch", s.Dir, "--yes", "--url", points.URL(n)), "the target is the primary itself", "nothing was changed")
	must.OK(t, client.Qos(1, 0, false))
}

func TestSwitch_IsNotRepeatedUnawares(t *testing.T) {
	t.Parallel()
	n, first, second := amqpd.Start(t), amqpd.Start(t), amqpd.Start(t)
	fill(t, n, "q", nil, "m", 10, 10)
	s := points.Start(t, amqpd, points.URL(n))
	s.Take()
	release, err := standby.LockForMove(s.Dir) // as a command does while its question is open
	must.OK(t, err)
	for _, command := range []string{"switch", "promote"} {
		says(t, run(t, 1, "standby", command, s.Dir, "--yes", "--url", points.URL(first)), "another amqpd standby promote, switch or recover is using")
	}
	release()
	run(t, 0, "standby", "switch", s.Dir, "--yes", "--url", points.URL(first))
	purge(first, "q")
	client := first.Channel()
	for _, command := range []string{"switch", "promote"} {
		says(t, run(t, 0, "standby", command, s.Dir, "--yes", "--url", points.URL(first)), "already", "nothing was changed")
		says(t, run(t, 1, "standby", command, s.Dir, "--yes", "--url", points.URL(second)), "would now open a second site")
	}
	must.OK(t, client.Qos(1, 0, false))
	first.Shows("/api/queues/%2F/q", `"messages":0\b`)

	run(t, 0, "standby", "reopen", "--yes", "--url", points.URL(n)) // the operator goes back to the old site
	says(t, run(t, 1, "standby", "switch", s.Dir, "--yes", "--url", points.URL(first)), "both sites admit clients")
	says(t, run(t, 0, "standby", "switch", s.Dir, "--yes", "--url", points.URL(second)), "Switched over with 10 messages")
}

// A standby that was last started with a wrong URL still knows where its primary is.
func TestPromote_AsksTheAddressThatHasWorked(t *testing.T) {
	t.Parallel()
	n, other, spare := amqpd.Start(t), amqpd.Start(t), amqpd.Start(t)
	s := points.Start(t, amqpd, points.URL(n))
	s.Take()
	s.Restart(points.URL(other))
	must.Eventually(t, "the standby refuses", func() bool { return strings.Contains(s.Status().RoundError, "use a new directory") })
	other.Kill()
	says(t, run(t, 1, "standby", "promote", s.Dir, "--yes", "--url", points.URL(spare)), "the primary still serves clients at "+n.HTTP)
}

// A round that changes nothing writes no file, so the point of an idle cluster is more recent than its file says.
func TestPoint_OfAnIdleClusterHasBothTimes(t *testing.T) {
	t.Parallel()
	n, spare := amqpd.Start(t), amqpd.Start(t)
	fill(t, n, "q", nil, "m", 1, 10)
	s := points.Start(t, amqpd, points.URL(n), "--interval=1h")
	var confirmed standby.Point
	must.Eventually(t, "a round changes nothing", func() bool {
		before := s.Take()
		confirmed = s.Take()
		return confirmed.Number == before.Number
	})
	n.Kill()
	d, err := standby.Open(s.Dir)
	must.OK(t, err)
	stored, err := d.Choose(time.Time{})
	d.Close()
	must.OK(t, err)
	both := "point of " + standby.FormatTime(stored.Time) + ", which was still current at " + standby.FormatTime(confirmed.Time)
	says(t, run(t, 0, "restore", s.Dir, "--data-dir", spare.Data(), "--dry-run"), "Taking the "+both)
	says(t, run(t, 0, "standby", "promote", s.Dir, "--yes", "--url", points.URL(spare)), "Promoted the "+both)
}

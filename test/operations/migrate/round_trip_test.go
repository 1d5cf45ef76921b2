package migrate

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/ledger"
	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// killDelays draws how long a migration runs before it is killed.
var killDelays = testseed.New()

// tripQueues has the arguments of the queues of a round trip.
var tripQueues = map[string]amqp.Table{
	"all": nil, "pinned": nil, "tie-1": nil, "tie-2": nil, "tie-3": nil, "plain": nil, "all-quorum": quorumType,
	tripStream: streamType,
}

// tripStream is the stream among them, which keeps its messages on every broker.
const tripStream = "stream"

// trip is a virtual host on its way through several brokers.
type trip struct {
	t        *testing.T
	book     *ledger.Ledger
	random   *topology
	each     int // messages per queue and publisher
	kills    int
	policies map[string]string // by queue, as the first broker has chosen
}

// setPolicies sets mirror policies, of which one names nodes and three pairs tie.
func setPolicies(s side, nodeNames []string) {
	var broker struct {
		Version string `json:"rabbitmq_version"`
	}
	s.ask("GET", "overview", nil, &broker)
	set := func(name, pattern string, priority int, definition object) {
		if definition["ha-mode"] != nil && !strings.HasPrefix(broker.Version, "3.") { // RabbitMQ 4 has no mirrors
			definition = object{"max-length": 2_000_000}
		}
		s.ask("PUT", "policies/{}/"+name, object{"pattern": pattern, "apply-to": "queues", "priority": priority, "definition": definition}, nil)
	}
	set("rest", ".*", 0, object{"max-length": 1_000_000})
	set("retention", "^"+tripStream, 1, object{"max-age": "7D"})
	set("all", "^all", 1, object{"ha-mode": "all", "ha-sync-mode": "automatic"})
	set("pinned", "^pinned", 1, object{"ha-mode": "nodes", "ha-params": nodeNames[:min(2, len(nodeNames))]})
	for i, pair := range [][2]string{{"ha", "ttl"}, {"mirror", "limits"}, {"a", "b"}} {
		pattern := fmt.Sprint("^tie-", i+1)
		set(pair[0], pattern, 1, object{"ha-mode": "exactly", "ha-params": 2})
		set(pair[1], pattern, 1, object{"message-ttl": 36_000_000})
	}
}

// publish adds confirmed messages to every queue.
func (r *trip) publish(s side, publisher string) {
	for name, arguments := range tripQueues {
		var bodies []string
		for i := range r.each {
			bodies = append(bodies, fmt.Sprint(publisher, "/", i))
		}
		s.fill(name, false, arguments, bodies) // it fails unless all are confirmed
		for _, body := range bodies {
			r.book.Sent(ledger.Parse(name, body))
			r.book.Answered(ledger.Parse(name, body), true)
		}
	}
}

// move kills the command at random moments, and then lets it finish. The first kill comes at any time, and the others
// soon after messages have begun to arrive.
func (r *trip) move(p *pair, from, to side) {
	arrived := func() (n int) {
		ch, done := to.connect()
		defer done()
		for name := range tripQueues {
			q, _ := ch.QueueDeclarePassive(name, false, false, false, false, nil) // it fails until the definitions are imported
			n += q.Messages
		}
		return n
	}
	r.random.topUp(from)
	stopPublisher := r.random.publishSlowly(from)
	defer stopPublisher()
	for kill := range r.kills {
		c := p.command(p.source.amqp, nil)
		before := arrived()
		must.OK(r.t, c.Start())
		exited := make(chan struct{})
		go func() {
			defer close(exited)
			_ = c.Wait()
		}()
		for waiting := kill > 0; waiting; {
			select {
			case <-exited:
				waiting = false
			case <-time.After(5 * time.Millisecond):
				waiting = arrived() == before
			}
		}
		time.Sleep(time.Duration(killDelays.IntN(1000)) * time.Millisecond >> min(3*kill, 4))
		_ = c.Process.Kill()
		<-exited
		r.t.Logf("%s: %v, with %d messages on the target", p.flag, c.ProcessState, arrived())
	}
	for range 2 { // the second run finds the messages of the first on the target
		out, code := p.run()
		_, reasons, _ := strings.Cut(out, "but not all:")
		r.t.Logf("%s: exit code %d%s", p.flag, code, reasons)
		r.random.topUp(from)
	}
	stopPublisher()
	out, code := r.random.finish(p, to)
	r.t.Logf("%s:\n%s", p.flag, out)
	if code != 0 || strings.Contains(out, "to undo that") {
		r.t.Fatalf("exit code %d", code)
	}
	for _, name := range slices.AppendSeq(r.random.names(), maps.Keys(tripQueues)) {
		if name != tripStream && from.length(name) > 0 {
			r.t.Errorf("%s still has messages on the source", name)
		}
	}
	must.Await(r.t, func() (bool, any) {
		return maps.Equal(to.policiesOf(), r.policies), fmt.Sprint(to.policiesOf(), " instead of ", r.policies)
	})
}

// read returns the bodies in a queue. Those of the stream must first appear in the order in which they were published.
func (r *trip) read(s side, name string) []string {
	if name != tripStream {
		return s.drain(name)
	}
	bodies := s.wholeStream(name)
	seen := map[string]bool{}
	for _, body := range bodies {
		want := fmt.Sprint("before/", len(seen))
		if len(seen) >= r.each {
			want = fmt.Sprint("between/", len(seen)-r.each)
		}
		if !seen[body] && body != want {
			r.t.Fatalf("the stream has %s instead of %s", body, want)
		}
		seen[body] = true
	}
	r.t.Logf("the stream has %d messages, and %d duplicates", len(seen), len(bodies)-len(seen))
	return bodies
}

// mirrors returns the number of mirrors of each classic queue that has any.
func (s side) mirrors() map[string]int {
	var queues []struct {
		Name    string
		Mirrors []string `json:"slave_nodes"`
	}
	s.ask("GET", "queues/{}", nil, &queues)
	counts := map[string]int{}
	for _, q := range queues {
		if len(q.Mirrors) > 0 {
			counts[q.Name] = len(q.Mirrors)
		}
	}
	return counts
}

// Mirrored queues, a stream and a random topology move to amqpd and back, and the command is killed on both ways. No confirmed
// message is lost, and each queue keeps its policy.
func TestRoundTrip(t *testing.T) {
	origin := nodes{from: os.Getenv("MIGRATE_FROM"), api: os.Getenv("MIGRATE_FROM_HTTP")}
	if origin.from == "" {
		standIn := amqpd.Start(t, "--sync", "os")
		origin.from, origin.api = "amqp://guest:guest@"+standIn.Addr, "http://guest:guest@"+standIn.HTTP
	}
	var members []struct{ Name string }
	side{t: t, api: origin.api}.ask("GET", "nodes", nil, &members)
	var nodeNames []string
	for _, member := range members {
		nodeNames = append(nodeNames, member.Name)
	}
	origin.target = amqpd.StartCluster(t, len(members), "--sync", "os").Nodes[0]
	p := origin.pair(t)
	r := &trip{
		t: t, book: ledger.New(t.Errorf, 0), kills: int(node.Setting(t, "MIGRATE_KILLS", 2)),
		each: int(node.Setting(t, "MIGRATE_MESSAGES", 4800)) / len(tripQueues),
	}
	setPolicies(p.source, nodeNames)
	r.random = declareTopology(t, p.source)
	r.publish(p.source, "before")
	must.Eventually(t, "the source does not report every policy", func() bool {
		r.policies = p.source.policiesOf()
		return !slices.Contains(slices.Collect(maps.Values(r.policies)), "")
	})
	r.move(p, p.source, p.target)
	mirrors := p.source.mirrors()
	t.Logf("policies %v, mirrors %v", r.policies, mirrors)
	must.Await(t, func() (bool, any) { return maps.Equal(p.target.mirrors(), mirrors), p.target.mirrors() })

	r.publish(p.target, "between")
	p.flag = "--to"
	elsewhere := os.Getenv("MIGRATE_TO") != ""
	if elsewhere {
		p.source.amqp, p.source.api = os.Getenv("MIGRATE_TO"), os.Getenv("MIGRATE_TO_HTTP")
		p.source.ask("PUT", "vhosts/{}", object{}, nil)
		p.source.ask("PUT", "permissions/{}/guest", object{"configure": ".*", "write": ".*", "read": ".*"}, nil)
		defer p.source.ask("DELETE", "vhosts/{}", nil, nil)
	}
	r.move(p, p.target, p.source)
	must.Await(t, func() (bool, any) { return elsewhere || maps.Equal(p.source.mirrors(), mirrors), p.source.mirrors() })
	for name := range tripQueues {
		for _, body := range r.read(p.source, name) {
			r.book.Settled(ledger.Parse(name, body))
		}
	}
	must.Await(t, func() (bool, any) { return r.random.consume(p.source, "due") == 0, r.random.missing })
	r.book.ReportLost()
	t.Log(r.book)
}

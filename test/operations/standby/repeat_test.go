package standby

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/testseed"
	"amqpd/test/internal/must"
	"amqpd/test/internal/points"
	"amqpd/test/node"
)

// moodyProxy is a reverse proxy with nginx's limit on bodies. It sometimes answers by itself, before or after it has passed the
// request on, and kills the command at a chosen request.
type moodyProxy struct {
	url  string
	pass http.Handler

	mu      sync.Mutex
	random  *rand.Rand  // guarded by mu
	command *os.Process // guarded by mu
	killIn  int         // guarded by mu: the number of requests until the kill, or a negative number for none
}

func newMoodyProxy(t *testing.T, n *node.Node, random *rand.Rand) *moodyProxy {
	pass := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: n.HTTP})
	pass.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	p := &moodyProxy{pass: pass, random: random}
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.url = strings.Replace(server.URL, "://", "://guest:guest@", 1)
	return p
}

func (p *moodyProxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil || len(body) > 1<<20 {
		http.Error(w, "too large", http.StatusRequestEntityTooLarge)
		return
	}
	r.Body, r.Header["X-Forwarded-For"] = io.NopCloser(bytes.NewReader(body)), nil // guest logs in only without that header
	p.mu.Lock()
	p.killIn--
	command, kills := p.command, p.killIn == 0
	answers, passes := p.random.IntN(15) == 0, p.random.IntN(2) == 0
	status := []int{http.StatusUnauthorized, http.StatusNotFound, http.StatusBadGateway, http.StatusGatewayTimeout}[p.random.IntN(4)]
	p.mu.Unlock()
	if !kills && !answers {
		p.pass.ServeHTTP(w, r)
		return
	}
	if kills { // the request reaches the node at the moment at which the command dies
		_ = command.Kill()
	}
	if passes {
		p.pass.ServeHTTP(httptest.NewRecorder(), r)
	}
	http.Error(w, "<html>sorry</html>", status)
}

// repeat runs a command through the proxy, kills it a few times, and repeats it until it succeeds.
func (p *moodyProxy) repeat(t *testing.T, arguments ...string) {
	t.Helper()
	const kills, attempts = 5, 30
	for attempt := range attempts {
		var out strings.Builder
		command := amqpd.Command(append(arguments, "--url", p.url)...)
		command.Stdout, command.Stderr = &out, &out
		p.mu.Lock()
		err := command.Start()
		p.command, p.killIn = command.Process, -1
		if attempt < kills {
			p.killIn = 12 + p.random.IntN(45) // the first requests only read
		}
		p.mu.Unlock()
		must.OK(t, err)
		err = command.Wait()
		t.Logf("attempt %d: %v\n%s", attempt, err, &out)
		// A plain restore is refused if the killed attempt had finished.
		if err == nil || (attempt > 0 && strings.Contains(out.String(), "already has")) {
			return
		}
	}
	t.Fatalf("amqpd %q does not succeed", arguments)
}

// reconnecting runs an application that connects every 50 ms, and calls use with each channel that it gets.
func reconnecting(n *node.Node, use func(*amqp.Channel)) (stop func()) {
	ended := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			c, err := n.Dial()
			if err == nil {
				ch, err := c.Channel()
				if err == nil {
					use(ch)
				}
				_ = c.Close()
			}
			select {
			case <-ended:
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	})
	return sync.OnceFunc(func() {
		close(ended)
		running.Wait()
	})
}

// labels returns the label and number that fill has put at the start of each body.
func labels(label string, count int) (list []string) {
	for i := range count {
		list = append(list, fmt.Sprintf("%s/%d", label, i))
	}
	return list
}

// read consumes count messages without acknowledging them, and returns their labels, and their offsets if the queue is a stream.
func read(t *testing.T, n *node.Node, queue string, count int, arguments amqp.Table) (got []string, offsets []int64) {
	t.Helper()
	ch := n.Channel()
	defer ch.Close()
	must.OK(t, ch.Qos(count, 0, false))
	deliveries, err := ch.Consume(queue, "", false, false, false, false, arguments)
	must.OK(t, err)
	for len(got) < count {
		select {
		case d := <-deliveries:
			label, _, _ := bytes.Cut(d.Body, []byte(" "))
			offset, _ := d.Headers["x-stream-offset"].(int64)
			got, offsets = append(got, string(label)), append(offsets, offset)
		case <-time.After(time.Minute):
			t.Fatalf("%s has delivered %d of %d messages", queue, len(got), count)
		}
	}
	return got, offsets
}

var fromFirst = amqp.Table{"x-stream-offset": "first"}

// holds fails unless a queue has exactly these messages, in this order.
func holds(t *testing.T, n *node.Node, queue string, want ...[]string) {
	t.Helper()
	all := slices.Concat(want...)
	n.Shows("/api/queues/%2F/"+queue, fmt.Sprintf(`"messages":%d\b`, len(all)))
	if got, _ := read(t, n, queue, len(all), nil); !slices.Equal(got, all) {
		t.Errorf("%s has other messages, or another order: %.300q", queue, fmt.Sprint(got))
	}
}

const jobs, entries = 3000, 1500

// fillSite gives a site several blocks in a queue and in a stream, and a message that exceeds the proxy's limit.
func fillSite(t *testing.T, n *node.Node) {
	fill(t, n, "jobs", nil, "j", jobs, 1000)
	fill(t, n, "large", quorum, "l", 2, 2_500_000)
	fill(t, n, "log", asStream, "e", entries, 1000)
	n.Ask(http.MethodPut, "/api/users/app", `{"password":"secret","tags":""}`)
}

// Each command is killed and repeated behind a moody proxy while an application keeps reconnecting. The result must be that of
// one clean run: every message once and in order, and a stream's old messages at their offsets.
func TestRepeat_EqualsOneCleanRun(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		arguments    []string
		keepsClients bool // the command leaves the clients in, so that they can see a half-loaded queue
	}{
		"restore":   {arguments: []string{"restore", "DIR"}},
		"one vhost": {arguments: []string{"restore", "DIR", "--vhost", "/"}},
		"replace":   {arguments: []string{"restore", "DIR", "--replace", "--yes"}},
		"append":    {arguments: []string{"restore", "DIR", "--append"}, keepsClients: true},
		"queues":    {arguments: []string{"restore", "DIR", "--append", "--queue", "jobs", "--queue", "large", "--queue", "log"}, keepsClients: true},
		"promote":   {arguments: []string{"standby", "promote", "DIR", "--yes"}},
		"switch":    {arguments: []string{"standby", "switch", "DIR", "--yes"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary, target := amqpd.Start(t), amqpd.Start(t)
			fillSite(t, primary)
			s := points.Start(t, amqpd, points.URL(primary), "--interval=1h")
			s.Take()
			if name != "switch" {
				primary.Kill()
			}
			var confirmed []string
			stop := reconnecting(target, func(ch *amqp.Channel) {
				q, err := ch.QueueDeclarePassive("jobs", true, false, false, false, nil)
				if err == nil && q.Messages != jobs && !c.keepsClients {
					t.Errorf("a client has got in while the queue had %d messages", q.Messages)
				}
				if err != nil || name == "replace" || ch.Confirm(false) != nil { // a repeated --replace purges what has arrived
					return
				}
				body, returned := fmt.Sprintf("new/%d", len(confirmed)), ch.NotifyReturn(make(chan amqp.Return, 1))
				confirm, err := ch.PublishWithDeferredConfirm("", "log", true, false, amqp.Publishing{DeliveryMode: 2, Body: []byte(body)})
				if err == nil && confirm.Wait() && len(returned) == 0 {
					confirmed = append(confirmed, body)
				}
			})
			defer stop()
			arguments := slices.Clone(c.arguments)
			arguments[slices.Index(arguments, "DIR")] = s.Dir
			proxy := newMoodyProxy(t, target, rand.New(rand.NewPCG(testseed.New().Uint64(), uint64(len(name)+int(name[2])))))
			proxy.repeat(t, arguments...)
			if c.keepsClients || arguments[0] == "standby" {
				says(t, run(t, 0, append(arguments, "--url", points.URL(target))...), "already", "nothing was changed")
			}
			stop()
			holds(t, target, "jobs", labels("j", jobs))
			holds(t, target, "large", labels("l", 2))
			got, offsets := read(t, target, "log", entries+len(confirmed), fromFirst)
			must.Equal(t, slices.Equal(got, append(labels("e", entries), confirmed...)), true)
			must.Equal(t, offsets[entries-1], entries-1)
			target.Shows("/api/restore", `"holds":\[\]`, `"links_paused":false`)
			target.Shows("/api/closed", `"closed":false`)
		})
	}
}

func TestRepeat_OfARecoveryEqualsOneCleanRun(t *testing.T) {
	t.Parallel()
	old, target := amqpd.Start(t), amqpd.Start(t)
	fill(t, old, "jobs", nil, "before", 10, 10)
	fill(t, old, "log", asStream, "before", 10, 10)
	s := points.Start(t, amqpd, points.URL(old), "--interval=1h")
	s.Take()
	fillSite(t, old)
	old.Kill()
	recovery := []string{"standby", "recover", s.Dir, "--yes"}
	says(t, run(t, 1, append(recovery, "--url", points.URL(target))...), "no record of a promotion")
	run(t, 0, "standby", "promote", s.Dir, "--yes", "--url", points.URL(target))
	fill(t, target, "jobs", nil, "after", 5, 10)
	says(t, run(t, 1, append(recovery, "--url", points.URL(target))...), "no point of the old site since the promotion")

	old.Restart()
	s.Restart(points.URL(old))
	s.Take()
	says(t, run(t, 1, append(recovery, "--url", points.URL(target))...), "the old site serves clients")
	run(t, 0, "standby", "close", "--yes", "--url", points.URL(old))
	says(t, run(t, 1, append(recovery, "--url", points.URL(old))...), "has not been promoted from this copy")
	says(t, run(t, 0, "standby", "recover", s.Dir, "--dry-run", "--url", points.URL(target)), "append  3,000 messages to queue 'jobs'")

	client := target.Channel()
	defer reconnecting(target, func(*amqp.Channel) {})()
	newMoodyProxy(t, target, testseed.New()).repeat(t, recovery...)
	says(t, run(t, 0, append(recovery, "--url", points.URL(target))...), "Nothing is missing")
	must.OK(t, client.Qos(1, 0, false)) // the clients of the new site were not disturbed
	holds(t, target, "jobs", labels("before", 10), labels("after", 5), labels("j", jobs))
	holds(t, target, "large", labels("l", 2))
	target.Shows("/api/queues/%2F/log", fmt.Sprintf(`"messages":%d\b`, 10+entries))
	got, _ := read(t, target, "log", 10+entries, fromFirst)
	must.Equal(t, slices.Equal(got, append(labels("before", 10), labels("e", entries)...)), true)
}

package migrate

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// tester is what testing.T and rapid.T have in common.
type tester interface {
	must.T
	Cleanup(func())
}

type object = map[string]any

// side is a virtual host of the source or the target.
type side struct {
	t                tester
	amqp, api, vhost string
}

// ask sends a request to the management API; {} in the path is the virtual host.
func (s side) ask(method, path string, body, answer any) {
	s.t.Helper()
	text, err := json.Marshal(body)
	must.OK(s.t, err)
	r, err := http.NewRequest(method, s.api+"/api/"+strings.ReplaceAll(path, "{}", s.vhost), strings.NewReader(string(text)))
	must.OK(s.t, err)
	r.Header.Set("Content-Type", "application/json")
	got, err := http.DefaultClient.Do(r)
	must.OK(s.t, err)
	defer got.Body.Close()
	if text, _ = io.ReadAll(got.Body); got.StatusCode >= 300 {
		s.t.Fatalf("%s %s: %s %s", method, path, got.Status, text)
	}
	if answer != nil {
		must.OK(s.t, json.Unmarshal(text, answer))
	}
}

// policy sets a policy for all queues; kind is "policies" or "operator-policies".
func (s side) policy(kind, name string, priority int, definition object) {
	s.t.Helper()
	s.ask("PUT", kind+"/{}/"+name, object{"pattern": ".*", "apply-to": "queues", "priority": priority, "definition": definition}, nil)
}

// connect opens a channel, and returns the function that closes its connection.
func (s side) connect() (*amqp.Channel, func()) {
	s.t.Helper()
	conn, err := amqp.DialConfig(s.amqp, amqp.Config{Vhost: s.vhost})
	must.OK(s.t, err)
	ch, err := conn.Channel()
	must.OK(s.t, err)
	return ch, func() { _ = conn.Close() }
}

// fill declares a durable queue and publishes persistent messages to it.
func (s side) fill(name string, autoDelete bool, arguments amqp.Table, bodies []string) {
	s.t.Helper()
	ch, done := s.connect()
	defer done()
	_, err := ch.QueueDeclare(name, true, autoDelete, false, false, arguments)
	must.OK(s.t, cmp.Or(err, ch.Confirm(false)))
	var confirms []*amqp.DeferredConfirmation
	for _, body := range bodies {
		c, err := ch.PublishWithDeferredConfirm("", name, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Body: []byte(body)})
		must.OK(s.t, err)
		confirms = append(confirms, c)
	}
	for _, c := range confirms {
		if !c.Wait() {
			s.t.Fatalf("%s refuses a message", name)
		}
	}
}

// length returns the number of ready messages in a queue, or 0 if it does not exist.
func (s side) length(name string) int {
	s.t.Helper()
	ch, done := s.connect()
	defer done()
	q, _ := ch.QueueDeclarePassive(name, false, false, false, false, nil)
	return q.Messages
}

// drain consumes all ready messages and returns their bodies.
func (s side) drain(name string) (bodies []string) {
	s.t.Helper()
	n := s.length(name)
	if n == 0 {
		return nil
	}
	ch, done := s.connect()
	defer done()
	deliveries, err := ch.Consume(name, "", true, false, false, false, nil)
	must.OK(s.t, err)
	for range n {
		select {
		case d := <-deliveries:
			bodies = append(bodies, string(d.Body))
		case <-time.After(must.Timeout):
			s.t.Fatalf("%s delivers %d of %d messages", name, len(bodies), n)
		}
	}
	return bodies
}

// leftovers lists the temporary objects that the command created and did not remove.
func (s side) leftovers() (names []string) {
	s.t.Helper()
	for _, path := range []string{"queues/{}", "policies/{}", "operator-policies/{}", "users"} {
		var list []struct{ Name string }
		s.ask("GET", path, nil, &list)
		for _, item := range list {
			if strings.HasPrefix(item.Name, "amqpd") {
				names = append(names, path+"/"+item.Name)
			}
		}
	}
	return names
}

func numbered(n int) (bodies []string) {
	for i := range n {
		bodies = append(bodies, fmt.Sprint(i))
	}
	return bodies
}

// nodes are a source and a target.
type nodes struct {
	from, api string // the source's URLs
	target    *node.Node
}

// startNodes starts a target with the given flags, and a source unless MIGRATE_FROM names one.
func startNodes(t *testing.T, flags ...string) nodes {
	n := nodes{os.Getenv("MIGRATE_FROM"), os.Getenv("MIGRATE_FROM_HTTP"), amqpd.Start(t, append(flags, "--sync", "os")...)}
	if n.from == "" {
		source := amqpd.Start(t, "--sync", "os", "--stream-listen", "127.0.0.1:0")
		n.from, n.api = "amqp://guest:guest@"+source.Addr, "http://guest:guest@"+source.HTTP
	}
	return n
}

// pair is a new virtual host on both nodes, which is deleted at the end of the test.
type pair struct {
	t              tester
	source, target side
	data           string // the target's data directory
	flag           string // names the source on the command line: --from, or --to for the way back
}

var vhosts atomic.Int64

func (n nodes) pair(t tester) *pair {
	t.Helper()
	vhost := fmt.Sprintf("test-%d-%d", os.Getpid(), vhosts.Add(1))
	p := &pair{t, side{t, n.from, n.api, vhost}, side{t, "amqp://guest:guest@" + n.target.Addr, "http://guest:guest@" + n.target.HTTP, vhost}, n.target.Data(), "--from"}
	for _, s := range []side{p.source, p.target} {
		s.ask("PUT", "vhosts/{}", object{}, nil)
		s.ask("PUT", "permissions/{}/guest", object{"configure": ".*", "write": ".*", "read": ".*"}, nil)
		t.Cleanup(func() { s.ask("DELETE", "vhosts/{}", nil, nil) })
	}
	return p
}

func (p *pair) command(from string, flags []string) *exec.Cmd {
	return amqpd.Command(append([]string{"migrate", p.flag, from, p.flag + "-http", p.source.api, "--data-dir", p.data}, flags...)...)
}

// run runs the command until it exits, and returns its output and exit code.
func (p *pair) run(flags ...string) (string, int) {
	c := p.command(p.source.amqp, flags)
	out, _ := c.CombinedOutput()
	return string(out), c.ProcessState.ExitCode()
}

// expect runs the command, and checks that it exits with code and prints all of texts.
func (p *pair) expect(code int, flags []string, texts ...string) {
	p.t.Helper()
	out, got := p.run(flags...)
	for _, text := range append(texts, "") {
		if got != code || !strings.Contains(out, text) {
			p.t.Fatalf("exit code %d, want %d and %q:\n%s", got, code, text, out)
		}
	}
}

// The methods at which a run is interrupted, as class and method number.
const (
	basicCancel = 60<<16 | 30 // a batch has been read but is not yet on the target
	basicGet    = 60<<16 | 70 // used for auto-delete queues; treated as basicCancel
	basicAck    = 60<<16 | 80 // a batch is on both nodes
	txCommit    = 90<<16 | 20 // on the way back; every second one has a batch
)

// fault is an event that is triggered when the command sends Method to the source.
type fault struct {
	Method    uint32
	Skip      int  // number of occurrences to let pass first
	Delivered bool // the method still reaches the source
	// Do is "kill", "interrupt" or "cut", which breaks the connection.
	Do   string
	call func() // called if Do is empty
}

// runWith runs the command through a proxy that injects a fault. happened reports whether the fault
// was triggered.
func (p *pair) runWith(f fault, flags ...string) (output string, happened bool) {
	p.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must.OK(p.t, err)
	from, err := url.Parse(p.source.amqp)
	must.OK(p.t, err)
	upstream := from.Host
	from.Host = listener.Addr().String()
	c := p.command(from.String(), flags)
	var out strings.Builder
	c.Stdout, c.Stderr = &out, &out
	must.OK(p.t, c.Start())
	var seen atomic.Int64
	// pass decides whether to forward a frame and whether to keep the connection open.
	pass := func(frame []byte) (forward, keep bool) {
		if methodOf(frame) != f.Method || seen.Add(1) != int64(f.Skip)+1 {
			return true, true
		}
		switch f.Do {
		case "kill":
			_ = c.Process.Kill()
		case "interrupt":
			_ = c.Process.Signal(os.Interrupt)
			return true, true
		case "":
			f.call()
			return true, true
		}
		return f.Delivered, false
	}
	var relays sync.WaitGroup
	relays.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			relays.Go(func() { relay(client, upstream, pass) })
		}
	})
	_ = c.Wait()
	_ = listener.Close()
	relays.Wait()
	return out.String(), seen.Load() > int64(f.Skip)
}

// methodOf returns the class and method of a method frame, or 0 for other frames.
func methodOf(frame []byte) uint32 {
	if frame[0] != 1 {
		return 0
	}
	if method := binary.BigEndian.Uint32(frame[7:]); method != basicGet {
		return method
	}
	return basicCancel
}

// relay proxies a connection, passing each client frame through pass. It returns when the broker has
// closed its side.
func relay(client net.Conn, upstream string, pass func(frame []byte) (forward, keep bool)) {
	defer client.Close()
	broker, err := net.Dial("tcp", upstream)
	if err != nil {
		return
	}
	defer broker.Close()
	var back sync.WaitGroup
	defer back.Wait()
	back.Go(func() {
		_, _ = io.Copy(client, broker)
		_, _ = io.Copy(io.Discard, broker) // unread data would turn the close into a reset
		_ = client.Close()
	})
	defer broker.(*net.TCPConn).CloseWrite()
	_, err = io.CopyN(broker, client, int64(len("AMQP0091")))
	for keep := true; err == nil && keep; {
		frame := make([]byte, 7)
		if _, err = io.ReadFull(client, frame); err != nil {
			return
		}
		frame = append(frame, make([]byte, binary.BigEndian.Uint32(frame[3:])+1)...)
		if _, err = io.ReadFull(client, frame[7:]); err != nil {
			return
		}
		var forward bool
		if forward, keep = pass(frame); !keep {
			_ = client.Close()
		}
		if forward {
			_, err = broker.Write(frame)
		}
	}
}

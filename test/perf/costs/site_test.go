package costs

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

// A member is one running node of either broker.
type member struct {
	*node.Node
	mqtt string // the address of its MQTT listener
}

// startRabbitMQ returns nil if the run leaves RabbitMQ out.
func startRabbitMQ(t *testing.T, count int) (members []member) {
	server := os.Getenv("RABBITMQ_SERVER")
	if server == "" {
		return nil
	}
	var addresses, confs []string
	for range count {
		address := fmt.Sprint("127.0.0.1:", node.FreePorts(t, node.Loopback(1)))
		addresses = append(addresses, address)
		confs = append(confs, "mqtt.listeners.tcp.1 = "+address)
	}
	for i, n := range node.StartRabbitMQCluster(t, server, confs, "rabbitmq_management", "rabbitmq_mqtt") {
		members = append(members, member{n, addresses[i]})
	}
	return members
}

// onAmqpd runs a workload on new nodes.
func onAmqpd(t *testing.T, count, size int, work workload) float64 {
	flags := []string{"--mqtt-listen", "127.0.0.1:0", "--shovel-http-allow", "127.0.0.1"}
	var nodes []*node.Node
	if count == 1 {
		nodes = append(nodes, amqpd.Start(t, flags...))
	} else {
		nodes = amqpd.StartCluster(t, count, flags...).Nodes
	}
	var members []member
	for _, n := range nodes {
		defer os.RemoveAll(n.Data())
		defer n.Kill()
		members = append(members, member{n, n.Listener("mqtt")})
	}
	return onMembers(t, members, size, work)
}

// onMembers runs a workload in a new virtual host.
func onMembers(t *testing.T, members []member, size int, work workload) float64 {
	ended, end := context.WithCancel(t.Context())
	defer end()
	s := &site{t: t, members: members, size: size, vhost: "costs" + rand.Text(), ended: ended}
	s.create()
	cost := work(s)
	s.ask(http.MethodDelete, "/api/vhosts/VHOST", nil)
	return cost
}

// A site is a virtual host for one run of a workload.
type site struct {
	t        *testing.T
	members  []member
	size     int // of the input
	vhost    string
	home     *amqp.Channel   // on the first node, which therefore leads the queues
	ended    context.Context // is done when the workload has returned
	commands time.Duration   // the CPU time of the commands that have run so far
}

// create adds the site's virtual host to its broker.
func (s *site) create() {
	s.ask(http.MethodPut, "/api/vhosts/VHOST", object{})
	s.ask(http.MethodPut, "/api/permissions/VHOST/guest", object{"configure": ".*", "write": ".*", "read": ".*"})
	if len(s.members) > 1 {
		time.Sleep(time.Second) // RabbitMQ starts the virtual host on its other nodes after it has answered
	}
	s.home = s.channel(0)
}

// object is a JSON object.
type object = map[string]any

// once returns the CPU time of work, in microseconds for each of its operations.
func (s *site) once(operations int, work func()) float64 {
	before := s.cpu()
	work()
	return float64(s.cpu()-before) / float64(time.Microsecond) / float64(operations)
}

// repeat calls an operation once to warm up, and then for a second. It returns the CPU time of one call in microseconds.
func (s *site) repeat(operation func()) float64 {
	operation()
	calls := 0
	total := s.once(1, func() {
		for began := time.Now(); time.Since(began) < time.Second; calls++ {
			operation()
		}
	})
	return total / float64(calls)
}

func (s *site) cpu() time.Duration {
	sum := s.commands
	for _, m := range s.members {
		sum += node.ProcessorTime(s.t, m.Pid())
	}
	return sum
}

// member returns a node by its index, counting round the cluster.
func (s *site) member(i int) member { return s.members[i%len(s.members)] }

// client asks for no compression, whose cost would hide that of the brokers.
var client = &http.Client{Transport: &http.Transport{DisableCompression: true}}

// ask sends a request to the first node, and returns the answer. VHOST in the path stands for the site's virtual host.
func (s *site) ask(method, path string, body object) []byte {
	var text []byte
	if body != nil {
		text = s.json(body)
	}
	url := "http://guest:guest@" + s.member(0).HTTP + strings.Replace(path, "VHOST", s.vhost, 1)
	request, err := http.NewRequestWithContext(s.ended, method, url, bytes.NewReader(text))
	must.OK(s.t, err)
	request.Header.Set("Content-Type", "application/json")
	response, err := client.Do(request)
	must.OK(s.t, err)
	defer response.Body.Close()
	answer, err := io.ReadAll(response.Body)
	must.OK(s.t, err)
	if response.StatusCode/100 != 2 {
		s.t.Fatalf("%s %s: %s: %.500s", method, path, response.Status, answer)
	}
	return answer
}

// poll returns the cost of one GET.
func (s *site) poll(path string) float64 {
	return s.repeat(func() { s.ask(http.MethodGet, path, nil) })
}

func (s *site) json(value object) []byte {
	text, err := json.Marshal(value)
	must.OK(s.t, err)
	return text
}

// command runs one of amqpd's commands against the first node, and returns its standard output.
func (s *site) command(input []byte, arguments ...string) []byte {
	var complaints bytes.Buffer
	cmd := amqpd.Command(append(arguments, "--url", "http://guest:guest@"+s.member(0).HTTP)...)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stderr = &complaints
	out, err := cmd.Output()
	if err != nil {
		s.t.Fatalf("amqpd %q: %v\n%s", arguments, err, &complaints)
	}
	s.commands += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	return out
}

// inVhost is like command, for a command that works in the site's virtual host.
func (s *site) inVhost(input []byte, arguments ...string) []byte {
	return s.command(input, append(arguments, "--vhost", s.vhost)...)
}

// dial connects to a node until the workload ends.
func (s *site) dial(at int) *amqp.Connection {
	conn, err := amqp.Dial("amqp://" + s.member(at).Addr + "/" + s.vhost)
	must.OK(s.t, err)
	context.AfterFunc(s.ended, func() { _ = conn.Close() })
	return conn
}

func (s *site) open(conn *amqp.Connection) *amqp.Channel {
	ch, err := conn.Channel()
	must.OK(s.t, err)
	return ch
}

// channel opens a channel on a new connection to a node.
func (s *site) channel(at int) *amqp.Channel { return s.open(s.dial(at)) }

func (s *site) declare(queue string, arguments amqp.Table) {
	_, err := s.home.QueueDeclare(queue, true, false, false, false, arguments)
	must.OK(s.t, err)
}

func (s *site) consume(ch *amqp.Channel, queue string, autoAck bool) <-chan amqp.Delivery {
	deliveries, err := ch.Consume(queue, "", autoAck, false, false, false, nil)
	must.OK(s.t, err)
	return deliveries
}

var body = bytes.Repeat([]byte("x"), 200)

// fill publishes persistent messages with five headers to a queue, and waits for their confirms. Ten messages in a row
// have the same value of the header "tenant".
func (s *site) fill(queue string, count int) {
	ch := s.channel(0)
	must.OK(s.t, ch.Confirm(false))
	var last *amqp.DeferredConfirmation
	for i := range count {
		headers := amqp.Table{"tenant": fmt.Sprint("tenant-", i/10), "app": "shop", "kind": "order", "attempt": 1, "trace": "4bf92f3577b34da6"}
		var err error
		last, err = ch.PublishWithDeferredConfirm("", queue, false, false, amqp.Publishing{DeliveryMode: amqp.Persistent, Headers: headers, Body: body})
		must.OK(s.t, err)
	}
	must.Equal(s.t, last.Wait(), true)
}

// backlog declares a queue that has as many messages as the site's size says.
func (s *site) backlog(queue string) {
	s.declare(queue, nil)
	s.fill(queue, s.size)
}

// awaitDepth waits until a queue has a number of ready messages.
func (s *site) awaitDepth(queue string, depth int) {
	must.Await(s.t, func() (bool, any) {
		q, err := s.home.QueueDeclarePassive(queue, true, false, false, false, nil)
		must.OK(s.t, err)
		return q.Messages == depth, q.Messages
	})
}

package cli_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/api/nodeclient"
	"amqpd/server"
)

func TestPublish_DividesTheInput(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	long, binary := strings.Repeat("x", 300_000), "\x00\xff\r\n\x1b[2J\n"
	file := filepath.Join(t.TempDir(), "body")
	if err := os.WriteFile(file, []byte(binary), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, row := range []struct {
		input      string
		args, want []string
	}{
		{"", nil, nil},
		{"a\nb\n", nil, []string{"a", "b"}},
		{"a\r\n\r\nb\r\r\nc\rd", nil, []string{"a", "", "b\r", "c\rd"}},
		{"\n\n", nil, []string{"", ""}},
		{long + "\n\xff\x00\n" + long, nil, []string{long, "\xff\x00", long}},
		{"ignored", []string{"two\nlines"}, []string{"two\nlines"}},
		{"ignored", []string{""}, []string{""}},
		{"ignored", []string{"--", "-1"}, []string{"-1"}},
		{"ignored", []string{"--file", file}, []string{binary}},
		{binary, []string{"--file", "-"}, []string{binary}},
		{"", []string{"--file", "-"}, []string{""}},
		{"{\"payload\":\"a\"}\r\n\n{\n\"payload\": \"/w==\", \"payload_encoding\": \"base64\"}", []string{"--json"}, []string{"a", "\xff"}},
	} {
		r := n.run(row.input, append([]string{"publish", "q"}, row.args...)...)
		if r.code != 0 || r.out != "" {
			t.Errorf("%q: %+v", row.args, r)
		}
		n.expectBodies("q", row.want...)
	}
}

func TestPublish_SetsProperties(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	n.api(http.MethodPost, "/api/bindings/%2F/e/amq.topic/q/q", object{"routing_key": "order.*"}, nil)
	n.ok("publish", "--exchange", "amq.topic", "order.paid", "x", "--header", "source=a=b,c", "-H", "n:=5", "-H", `small:={"int8":1}`, "-H", "text=5",
		"--content-type", "text/plain", "--content-encoding", "gzip", "--expiration", "1h", "--message-id", "m", "--correlation-id", "c",
		"--reply-to", "r", "--type", "t", "--app-id", "a", "--priority", "7")
	n.ok("publish", "q", "y", "--transient", "--expiration", "60000")
	n.ok("publish", "--exchange", "amq.topic", "--json", "-H", "b=2", "order.new", `{"payload":"","properties":{"type":"t","headers":{"a":1,"b":1}}}`)
	n.run(`{"payload":"","routing_key":"order.own"}`, "publish", "--exchange", "amq.topic", "--json")
	want := []amqp.Delivery{
		{
			Exchange: "amq.topic", RoutingKey: "order.paid", Body: []byte("x"), DeliveryMode: 2, ContentType: "text/plain", ContentEncoding: "gzip",
			Expiration: "3600000", MessageId: "m", CorrelationId: "c", ReplyTo: "r", Type: "t", AppId: "a", Priority: 7,
			Headers: amqp.Table{"source": "a=b,c", "n": int64(5), "small": int8(1), "text": "5"},
		},
		{RoutingKey: "q", Body: []byte("y"), DeliveryMode: 1, Expiration: "60000"},
		{Exchange: "amq.topic", RoutingKey: "order.new", Body: []byte{}, DeliveryMode: 2, Type: "t", Headers: amqp.Table{"a": int64(1), "b": "2"}},
		{Exchange: "amq.topic", RoutingKey: "order.own", Body: []byte{}, DeliveryMode: 2},
	}
	if got := withoutChannelState(n.takeAll("q")); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

// withoutChannelState clears the fields that are no part of a message.
func withoutChannelState(messages []amqp.Delivery) []amqp.Delivery {
	for i := range messages {
		messages[i].Acknowledger, messages[i].DeliveryTag, messages[i].MessageCount = nil, 0, 0
	}
	return messages
}

func TestPublish_SaysHowManyWereConfirmed(t *testing.T) {
	n := startNode(t, "max-message-size", "1000")
	n.queueWith("orders", object{"x-max-length": 3, "x-overflow": "reject-publish"}, "")
	n.fails(`there is no queue "oders" in the virtual host /; did you mean "orders"? (0 messages confirmed)`, "publish", "oders")
	n.fails(`there is no exchange "amq.topc"`, "publish", "--exchange", "amq.topc", "k", "x")
	n.fails(`no queue bound for the routing key "k"`, "publish", "--exchange", "amq.topic", "k", "x")
	n.fails("larger than configured max size", "publish", "orders", strings.Repeat("x", 1001))
	n.fails("use --file without --json", "publish", "orders", "--json", `{"id":1}`)

	n.inBackground(strings.NewReader(numberLines(1, 20_000)), io.Discard, "publish", "orders").
		expectFailure(t, "refused message 4,", "(3 messages confirmed, ")
	n.expectBodies("orders", "1", "2", "3")

	n.api(http.MethodPost, "/api/bindings/%2F/e/amq.direct/q/orders", object{"routing_key": "a"}, nil)
	n.inBackground(strings.NewReader(`{"payload":"1","routing_key":"a"} {"payload":"2","routing_key":"b"}`), io.Discard, "publish", "-e", "amq.direct", "--json").
		expectFailure(t, `routing key "b"`, "(1 message confirmed, 1 returned)")
	n.inBackground(strings.NewReader(`{"payload":"2"} {"payload":`), io.Discard, "publish", "orders", "--json").
		expectFailure(t, "cannot read message 2", "(1 message confirmed)")
	broken := io.MultiReader(strings.NewReader("3\nhalf a li"), iotest.ErrReader(errors.New("bad disk")))
	n.inBackground(broken, io.Discard, "publish", "orders").expectFailure(t, "cannot read line 2: bad disk (1 message confirmed)")
	n.expectBodies("orders", "1", "2", "3")
}

func TestPublish_RefusesMistakesInTheCommandLine(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	long := strings.Repeat("x", 256)
	for want, args := range map[string][]string{
		"QUEUE is missing":         {},
		"one argument too many":    {"q", "two", "words"},
		"name of the queue is":     {"", "x"},
		"has 256 bytes":            {long, "x"},
		"--type has 256":           {"q", "x", "--type", long},
		"not both":                 {"q", "x", "--file", "f"},
		"cannot read the file":     {"q", "--file", ""},
		"is a directory":           {"q", "--file", t.TempDir()},
		"of the form name=text":    {"q", "x", "--header", "a"},
		"is no JSON":               {"q", "x", "--header", "a:=b"},
		"no valid value of the":    {"q", "x", "--header", `a:={"int8":300}`},
		"give a duration":          {"q", "x", "--expiration", "-1"},
		"there is no virtual host": {"q", "x", "--vhost", "none"},
	} {
		n.fails(want, append([]string{"publish"}, args...)...)
	}
	byURL := &testNode{t: t}
	byURL.fails("must begin with http://", "publish", "q", "x", "--url", "localhost:5672")
	byURL.fails("with special characters p", "publish", "q", "x", "--url", "amqp://user:se cret@host")
	n.expectBodies("q")
}

// The input stays open in these cases, so the command must notice the failure by itself.
func TestPublish_EndsWhileItWaitsForInput(t *testing.T) {
	for want, fail := range map[string]func(*testNode, *background, io.Writer){
		"a signal has interrupted": func(_ *testNode, b *background, _ io.Writer) { b.interrupt() },
		"shutdown":                 func(n *testNode, _ *background, _ io.Writer) { _ = n.Stop() },
		"does not exist": func(n *testNode, _ *background, input io.Writer) {
			n.api(http.MethodDelete, "/api/queues/%2F/q", nil, nil)
			_, _ = io.WriteString(input, "second\n")
		},
	} {
		n := startNode(t)
		n.queueWith("q", nil, "")
		in, input := io.Pipe()
		b := n.inBackground(in, io.Discard, "publish", "q")
		_, _ = io.WriteString(input, "first\n")
		n.ok("consume", "q", "--count", "1")
		fail(n, b, input)
		b.expectFailure(t, want)
		_ = input.Close()
	}
}

func TestPublish_SaysThatItIsBlocked(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	n.api(http.MethodPut, "/api/settings/disk-free-limit", object{"value": "1000TiB"}, nil)
	for alarms := (struct{ Alarms []any }{}); len(alarms.Alarms) == 0; time.Sleep(time.Millisecond) {
		n.api(http.MethodGet, "/api/overview?columns=alarms", nil, &alarms)
	}
	b := n.inBackground(nil, io.Discard, "publish", "q", "x")
	b.errOut.await(t, "has blocked this connection: low on disk")
	n.api(http.MethodPut, "/api/settings/disk-free-limit", object{"value": "0"}, nil)
	b.expectSuccess(t)
	n.expectBodies("q", "x")
}

func TestMessages_ReachTheBrokerInEveryWay(t *testing.T) {
	n := startNode(t)
	const odd = "a b/ü%2F?#.\t"
	n.api(http.MethodPut, nodeclient.Path("vhosts", odd), object{}, nil)
	n.api(http.MethodPut, nodeclient.Path("queues", odd, odd), object{}, nil)
	user := n.as("management")
	n.api(http.MethodPut, nodeclient.Path("permissions", odd, "management"), object{"configure": "", "write": "^amq.default$", "read": "^a b"}, nil)
	n.api(http.MethodDelete, "/api/users/guest", nil, nil)
	direct := *n
	direct.flags = []string{"--url", "amqp://management:secret@" + n.Addr("amqp")}
	for _, way := range []*testNode{n, user, &direct} {
		way.ok("publish", odd, "x", "--vhost", odd)
		if r := way.ok("consume", odd, "--vhost", odd, "--count", "1"); r.out != "x\n" {
			t.Errorf("%q: %+v", way.flags, r)
		}
	}
	user.fails("access to exchange 'amq.topic'", "publish", "-e", "amq.topic", "k", "x", "--vhost", odd)
	direct.fails(`there is no queue "q" in the virtual host /`, "consume", "q")
	direct.fails("vhost none not found", "consume", "q", "--url", direct.flags[1]+"/none")
	r := direct.fails("refused", "publish", "q", "x", "--url", "amqp://management:hunter2@"+n.Addr("amqp"))
	if strings.Contains(r.errOut, "hunter2") {
		t.Errorf("the error shows the password: %s", r.errOut)
	}
}

func TestMessages_NeedNoListenerOnTheNodesMachine(t *testing.T) {
	for _, settings := range [][]string{{"proxy-protocol", "true"}, {"auth-mechanisms", "AMQPLAIN"}} {
		n := startNode(t, settings...)
		n.queueWith("q", nil, "x\n")
		contains(t, n.ok("consume", "q", "--count", "1").out, "x")
	}
}

func TestMessages_TunnelIsNotOnTheHTTPPort(t *testing.T) {
	n := startNode(t)
	administrator, err := nodeclient.Remote(t.Context(), "http://guest:guest@"+n.Addr("http"))
	if err != nil {
		t.Fatal(err)
	}
	defer administrator.Close()
	if _, err := administrator.Tunnel(t.Context()); !errors.Is(err, nodeclient.ErrNoTunnel) {
		t.Errorf("got %v, want %v", err, nodeclient.ErrNoTunnel)
	}
}

// The mock stands for a RabbitMQ, and for a node behind a port mapping.
func TestMessages_DoNotGuessTheAMQPPort(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	var overview struct {
		Cluster string `json:"cluster_name"`
	}
	n.api(http.MethodGet, "/api/overview", nil, &overview)
	_, port, _ := strings.Cut(n.Addr("amqp"), ":")
	listeners := `"node":"n","listeners":[{"node":"m","protocol":"amqp","port":0},{"node":"n","protocol":"amqp","port":` + port + `}]`
	for answer, want := range map[string]string{
		`{"cluster_name":"` + overview.Cluster + `"}`:                   "does not tell this user an AMQP port",
		`{"cluster_name":"other",` + listeners + `}`:                    `belongs to the cluster "other"`,
		`{"cluster_name":"` + overview.Cluster + `",` + listeners + `}`: "Published 1 message",
	} {
		api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, answer) }))
		mocked := *n
		mocked.flags = []string{"--url", "http://guest:guest@" + api.Listener.Addr().String()}
		contains(t, mocked.run("", "publish", "q", "x").errOut, want)
		api.Close()
	}
	n.expectBodies("q", "x")
}

// BenchmarkMessages passes lines through publish and then consume. The node runs in the same process.
func BenchmarkMessages(b *testing.B) {
	dir := b.TempDir()
	s, err := server.Start(b.Context(), server.Options{Settings: map[string]string{"data-dir": dir}})
	if err != nil {
		b.Fatal(err)
	}
	defer s.Stop()
	node, err := nodeclient.Target{DataDir: dir}.Find(b.Context())
	if err != nil {
		b.Fatal(err)
	}
	defer node.Close()
	const count = 100_000
	lines := numberLines(1, count)
	err = node.Do(b.Context(), http.MethodPut, "/api/queues/%2F/q", object{"durable": true}, nil)
	for err == nil && b.Loop() {
		err = errors.Join(
			execute(b.Context(), strings.NewReader(lines), io.Discard, io.Discard, "publish", "q", "--data-dir", dir),
			execute(b.Context(), nil, io.Discard, io.Discard, "consume", "q", "--count", strconv.Itoa(count), "--data-dir", dir))
	}
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(b.N*count)/b.Elapsed().Seconds(), "messages/s")
}

func TestPublish_WarnsIfAFullQueueGivesUpMessages(t *testing.T) {
	n := startNode(t)
	n.ok("queue", "declare", "q", "--arg", "x-max-length=5")
	contains(t, n.run(numberLines(1, 20), "publish", "q").errOut, "given up its oldest 15 messages")
}

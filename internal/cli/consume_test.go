package cli_test

import (
	"io"
	"math"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/terminal"
)

// A message that was taken and given back would be marked as redelivered, and would count against a delivery limit.
func TestConsume_TakesNoMoreThanTheCount(t *testing.T) {
	n := startNode(t)
	for _, kind := range []string{"classic", "quorum"} {
		n.queueWith(kind, object{"x-queue-type": kind}, numberLines(1, 6200))
		next := 1
		for _, count := range []int{1, 2, 10, 11, 137, 6000} {
			if r := n.ok("consume", kind, "--count", strconv.Itoa(count)); r.out != numberLines(next, next+count-1) {
				t.Fatalf("%s, --count %d: %.100q", kind, count, r.out)
			}
			next += count
		}
		rest := n.takeAll(kind)
		if len(rest) != 6201-next || rest[0].Redelivered {
			t.Errorf("%s: %d messages are left, and the first is %+v", kind, len(rest), rest[0])
		}
	}
}

func TestConsume_EndsAtALimitOrASignal(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	contains(t, n.ok("consume", "q", "--timeout", "0.01", "--count", "5").errOut, "Consumed 0 of the 5 messages")
	n.ok("consume", "q", "--idle", "10ms")

	for _, flags := range [][]string{nil, {"--count", "100"}} { // with the count, the last acknowledgements are held back
		n.queueWith("q", nil, numberLines(1, 95))
		var out liveText
		b := n.inBackground(nil, &out, append([]string{"consume", "q"}, flags...)...)
		out.await(t, "95\n")
		b.interrupt()
		b.expectSuccess(t)
		n.expectBodies("q")
	}
}

// writerFunc makes a function an output.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func TestConsume_KeepsWhatItCouldNotWrite(t *testing.T) {
	n := startNode(t)
	for failure, want := range map[error]string{syscall.ENOSPC: "no space left", syscall.EPIPE: "the reader of the output has ended"} {
		n.queueWith("q", nil, "1\n2\n3\n4\n")
		out := writerFunc(func(b []byte) (int, error) {
			if string(b) == "3\n" {
				return 1, failure
			}
			return len(b), nil
		})
		n.inBackground(nil, out, "consume", "q", "--prefetch", "1").expectFailure(t, want, "(2 messages written and acknowledged)")
		n.expectBodies("q", "3", "4")
	}
}

func TestConsume_UsesUpNoDeliveriesOfWhatItGivesBack(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{"x-queue-type": "quorum", "x-delivery-limit": 1}, "1\n2\n3\n")
	full := writerFunc(func([]byte) (int, error) { return 0, syscall.ENOSPC })
	for range 4 {
		n.inBackground(nil, full, "consume", "q").expectFailure(t, "stay in the queue")
	}
	rest := n.takeAll("q")
	if len(rest) != 3 || rest[1].Redelivered { // another broker would count each message that was taken
		t.Errorf("the queue has %+v", rest)
	}
}

func TestConsume_PrefetchesFewLargeMessages(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, strings.Repeat(strings.Repeat("x", 9<<20)+"\n", 6))
	writes := 0
	out := writerFunc(func(b []byte) (int, error) {
		writes++
		if writes > 1 {
			return 0, syscall.ENOSPC
		}
		return len(b), nil
	})
	n.inBackground(nil, out, "consume", "q").expectFailure(t, "(1 message written")
	if rest := n.takeAll("q"); len(rest) != 5 || rest[3].Redelivered {
		t.Errorf("%d messages are left, or more than three were prefetched", len(rest))
	}
}

// The next message of a group waits for the acknowledgement of the last. An auto-delete queue must outlast the new subscriptions.
func TestConsume_CountsInAMessageGroup(t *testing.T) {
	n := startNode(t)
	n.api(http.MethodPut, "/api/queues/%2F/q", object{"durable": true, "arguments": object{"x-group-by": "account"}}, nil)
	n.api(http.MethodPut, "/api/queues/%2F/brief", object{"auto_delete": true, "arguments": object{"x-group-by": "account"}}, nil)
	for _, queue := range []string{"q", "brief"} {
		n.run(numberLines(1, 301), "publish", queue, "--header", "account=a")
		if r := n.ok("consume", queue, "--count", "300", "--timeout", "1m", "--yes"); r.out != numberLines(1, 300) {
			t.Errorf("%s: %d bytes, and %s", queue, len(r.out), r.errOut)
		}
	}
	if rest := n.takeAll("q"); len(rest) != 1 || rest[0].Redelivered {
		t.Errorf("the queue has %+v", rest)
	}
}

func TestConsume_SaysWhatIsLeft(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", object{"x-single-active-consumer": true}, "1\n2\n3\n")
	ch := n.amqpChannel()
	if err := ch.Qos(1, 0, false); err != nil {
		t.Fatal(err)
	}
	if _, err := ch.Consume("q", "", false, false, false, false, nil); err != nil {
		t.Fatal(err)
	}
	contains(t, n.ok("consume", "q", "--idle", "10ms").errOut, `The queue "q" still has 3 messages.`)
	contains(t, n.ok("consume", "q", "--timeout", "10ms", "--url", "amqp://guest:guest@"+n.Addr("amqp")).errOut, "still has 2 messages")

	n.queueWith("other", nil, "1\n")
	if r := n.ok("consume", "other", "--idle", "10ms"); r.out != "1\n" || r.errOut != "" {
		t.Errorf("an emptied queue: %+v", r)
	}
}

func TestConsume_SaysWhichHeadersItCannotRead(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	n.ok("publish", "q", "x", "--header", "deep:="+strings.Repeat("[", 40)+strings.Repeat("]", 40))
	n.fails("32 levels of nesting", "consume", "q")
}

func TestMessages_FlagWinsOverTheVariable(t *testing.T) {
	near, far := startNode(t, "node-name", "near@host"), startNode(t, "node-name", "far@host")
	near.queueWith("q", nil, "")
	far.queueWith("q", nil, "far\n")
	for _, url := range []string{"amqp://guest:guest@" + far.Addr("amqp"), "http://guest:guest@" + far.Addr("http")} {
		t.Setenv("AMQPD_URL", url)
		near.ok("publish", "q", "near")
		contains(t, near.ok("consume", "q", "--count", "1").out, "near")
	}
	far.expectBodies("q", "far")
}

func TestMessages_LeaveAnAuditRecord(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, numberLines(1, 100))
	n.ok("consume", "q", "--count", "100")
	n.ok("exchange", "bind", "amq.fanout", "q")
	n.ok("publish", "--exchange", "amq.fanout", "", "x")
	n.ok("consume", "q", "--count", "1", "--url", "amqp://guest:guest@"+n.Addr("amqp"))
	var audit struct {
		Records []struct{ Action, User, Via, Vhost, Object string }
	}
	n.api(http.MethodGet, "/api/audit", nil, &audit)
	var got []string
	for _, r := range audit.Records {
		if strings.HasPrefix(r.Action, "message.") && r.User != "none" && r.User != "" {
			got = append(got, strings.Join([]string{r.Action, r.Via, r.Vhost, r.Object}, " "))
		}
	}
	slices.Sort(got)
	if want := []string{"message.consume socket / q", "message.publish socket / amq.fanout", "message.publish socket / q"}; !slices.Equal(got, want) {
		t.Errorf("the audit log has %q, want %q", got, want)
	}
}

func TestConsume_FailsIfTheBrokerEndsIt(t *testing.T) {
	n := startNode(t)

	// The queue is deleted while the command writes the first message. With a prefetch count of 1, the command then reads
	// the broker's cancel. With a higher one, it first asks for a larger subscription, which the broker refuses.
	for _, prefetch := range []string{"1", "500"} {
		n.queueWith("q", nil, "1\n")
		var out liveText
		deleted := make(chan struct{})
		waiting := writerFunc(func(b []byte) (int, error) {
			written, err := out.Write(b)
			select {
			case <-deleted:
			case <-t.Context().Done():
			}
			return written, err
		})
		b := n.inBackground(nil, waiting, "consume", "q", "--prefetch", prefetch)
		out.await(t, "1\n")
		n.api(http.MethodDelete, "/api/queues/%2F/q", nil, nil)
		close(deleted)
		b.expectFailure(t, "cancelled the consumer", "1 message written")
	}

	// The node stops between the last write and its acknowledgement.
	n.queueWith("q", nil, "1\n")
	stopping := writerFunc(func(b []byte) (int, error) { return len(b), n.Stop() })
	n.inBackground(nil, stopping, "consume", "q", "--count", "1").expectFailure(t, "1 message written", "may be delivered again")
}

func TestConsume_ReadsAStream(t *testing.T) {
	n := startNode(t)
	n.queueWith("log", object{"x-queue-type": "stream"}, numberLines(0, 9))
	for offset, want := range map[string]string{"first": "0\n1\n", "7": "7\n8\n", "1h": "0\n1\n", "2d": "0\n1\n", "2001-02-03T04:05:06Z": "0\n1\n"} {
		if r := n.ok("consume", "log", "--offset", offset, "--count", "2"); r.out != want {
			t.Errorf("--offset %s: %+v", offset, r)
		}
	}
	contains(t, n.ok("consume", "log", "--timeout", "10ms").errOut, "--offset first prints all")
	n.fails("it must be first, last, next", "consume", "log", "--offset", "-1")

	n.queueWith("q", nil, "x\n")
	n.fails("--offset is for streams", "consume", "q", "--offset", "first")
	n.fails("offset", "consume", "q", "--offset", "first", "--url", "amqp://guest:guest@"+n.Addr("amqp"))
	n.expectBodies("q", "x")
}

func TestConsume_AsksBeforeAQueueDeletesItselfWithMessages(t *testing.T) {
	n := startNode(t)
	n.api(http.MethodPut, "/api/queues/%2F/q", object{"auto_delete": true}, nil)
	n.run("1\n2\n3\n", "publish", "q")
	contains(t, n.fails("add --yes", "consume", "q", "--count", "1").errOut, "with the 2 messages that --count leaves")
	contains(t, n.fails("add --yes", "consume", "q", "--timeout", "1").errOut, "whatever is left of its 3 messages")
	contains(t, n.fails("add --yes", "consume", "q", "--count", "3").errOut, "whatever is left of its 3 messages")
	contains(t, n.ok("consume", "q", "--count", "1", "--yes").out, "1")
}

func TestConsume_RefusesMistakesInTheCommandLine(t *testing.T) {
	n := startNode(t)
	n.queueWith("orders", nil, "x\n")
	n.fails(`did you mean "orders"?`, "consume", "oders")
	n.fails("is empty", "consume", "")
	n.fails("at least 1", "consume", "orders", "--count", "0")
	n.fails("at least 1", "consume", "orders", "--prefetch", "0")
	n.fails("more than 0", "consume", "orders", "--timeout", "0")
	n.fails("give a duration", "consume", "orders", "--idle", "soon")
	n.expectBodies("orders", "x")
}

func TestConsume_SendsNoControlCharactersToATerminal(t *testing.T) {
	n := startNode(t)
	const body = "a\x1b[1m\r\n\x9b\u009b\x7fü"
	for flag, want := range map[string]string{"--json=false": `a\u001b[1m\u000d\n\x9b\u009b\u007fü` + "\n", "--json": `"type":"\u001b[1m\u009b"`} {
		n.queueWith("q", nil, "")
		n.ok("publish", "q", body, "--type", "\x1b[1m\u009b")
		var screen liveText
		n.inBackground(nil, terminal.Writer{Raw: &screen}, "consume", "q", "--count", "1", flag).expectSuccess(t)
		if !strings.Contains(screen.String(), want) {
			t.Errorf("%s: got %q, want %q", flag, &screen, want)
		}
	}
	n.ok("publish", "q", body)
	if r := n.ok("consume", "q", "--count", "1"); r.out != body+"\n" {
		t.Errorf("a pipe got %q", r.out)
	}
}

func TestMessages_RoundTripThroughJSON(t *testing.T) {
	n := startNode(t)
	n.queueWith("q", nil, "")
	moment := time.Unix(1_700_000_000, 0)
	messages := []amqp.Publishing{
		{},
		{Body: []byte("text <&> \u2028\n"), DeliveryMode: 1},
		{
			Body: []byte{0, 0xff, '\n'}, DeliveryMode: 2, Priority: 3, ContentType: "a/b", ContentEncoding: "e", CorrelationId: "\xff\x00", ReplyTo: "r",
			Expiration: "86400000", MessageId: "amqpd-base64:", Timestamp: moment, Type: "t", UserId: "guest", AppId: "a",
			Headers: amqp.Table{
				"nil": nil, "bool": true, "text": "5", "\xfe": "\xff", "bytes": []byte("5"), "time": moment, "decimal": amqp.Decimal{Scale: 2, Value: -314},
				"integers": []any{int8(-1), uint8(255), int16(-1), uint16(65535), int32(-1), uint32(math.MaxUint32), int64(math.MinInt64)},
				"floats":   []any{float32(0.1), 1.0, 1e300},
				"table":    amqp.Table{"int32": int64(5), "empty": amqp.Table{}},
			},
		},
	}
	ch := n.amqpChannel()
	fill := func() {
		for _, m := range messages {
			if err := ch.Publish("", "q", false, false, m); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := ch.QueueDeclarePassive("q", true, false, false, false, nil); err != nil { // waits for the publishes
			t.Fatal(err)
		}
	}
	fill()
	saved := n.ok("consume", "q", "--json", "--count", "3").out
	if lines := strings.Count(saved, "\n"); lines != len(messages) {
		t.Errorf("%d lines: %s", lines, saved)
	}
	n.inBackground(strings.NewReader(saved), io.Discard, "publish", "q", "--json").expectSuccess(t)
	got := withoutChannelState(n.takeAll("q"))
	fill()
	if want := withoutChannelState(n.takeAll("q")); len(got) != len(messages) || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v\nthrough %s", got, want, saved)
	}
}

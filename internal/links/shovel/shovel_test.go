package shovel

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
	"amqpd/store"
)

func TestValidate(t *testing.T) {
	const ends = `"src-uri":"amqp://","dest-uri":["amqp://h"]`
	for keys, want := range map[string]string{
		`"src-queue":"q","src-queue-args":[],"src-protocol":"local"`:      "",
		`"src-protocol":"amqp10","src-address":"a"`:                       "",
		`"src-protocol":"amqp10"`:                                         "Must specify 'src-address'",
		`"src-protocol":"amqp10","src-address":"a","src-queue":"q"`:       "Cannot specify 'src-queue'",
		`"src-protocol":"amqp10","delete-after":"queue-length"`:           "Cannot specify 'queue-length'",
		`"src-queue":"q","src-queue-args":{"x-delivery-limit":1}`:         "",
		`"src-queue":"q","src-consumer-args":{"x-stream-offset":"first"}`: "",
		`"src-queue":"q","dest-queue-args":{"x-max-length":"x"}`:          "invalid arg 'x-max-length' in dest-queue-args",
		`"src-queue":"q","src-queue-args":{"x-queue-type":"x"}`:           "invalid arg 'x-queue-type' in src-queue-args",
		`"src-queue":"q","src-consumer-args":{"x-priority":"x"}`:          "invalid arg 'x-priority' in src-consumer-args",
		`"src-queue":"q","src-delete-after":1.5`:                          "src-delete-after should be a number",
		`"dest-queue":"q"`:                                                "Must specify 'src-exchange' or 'src-queue'",
		`"src-queue":"q","dest-queue":"q","dest-exchange":""`:             "Cannot specify 'dest-exchange' and 'dest-queue'",
		`"src-queue":"q","ack-mode":"no-ack","delete-after":1`:            "Cannot specify 'no-ack' and numerical 'delete-after'",
		`"src-queue":"q","src-delete-after":-1`:                           "src-delete-after should be a number greater than or equal to 0",
		`"src-queue":"q","prefetch-count":65536`:                          "src-prefetch-count should be from 0 to 65535",
		`"src-queue":"` + strings.Repeat("q", 256) + `"`:                  "src-queue should be at most 255 bytes long",
		`"src-queue":"q","publish-properties":{"colour":1}`:               `Unrecognised terms [{<<"colour">>,1}] in dest-publish-properties`,
		`"src-queue":"q","dest-publish-properties":{"priority":"urgent"}`: "priority should be a number",
		`"src-queue":"q","src-consumer-args":{"a":null}`:                  "src-consumer-args is not a valid table",
	} {
		value, _ := decodeObject([]byte("{" + ends + "," + keys + "}"))
		if err := Validate("s", value); (err == nil) != (want == "") || err != nil && !strings.Contains(inWords(err), want) {
			t.Errorf("%s: %v; want %s", keys, err, want)
		}
	}
}

func TestValidate_RefusesALoop(t *testing.T) {
	for keys, loops := range map[string]bool{
		`"src-uri":"amqp://","dest-uri":"amqp:///%2F","dest-queue":"q"`:                               true,
		`"src-uri":"amqp://a:b@h","dest-uri":"amqp://h:5672","dest-queue":"q"`:                        true,
		`"src-uri":"amqp://","dest-uri":"amqp://","dest-exchange":"","dest-exchange-key":"q"`:         true,
		`"src-uri":"amqp://","dest-uri":"amqp:///other","dest-queue":"q"`:                             false,
		`"src-uri":"amqp://","dest-uri":"amqp://h","dest-queue":"q"`:                                  false,
		`"src-uri":"amqp://","dest-uri":"amqp://","dest-queue":"q","src-delete-after":"queue-length"`: false,
	} {
		value, _ := decodeObject([]byte(`{"src-queue":"q",` + keys + "}"))
		err := Validate("s", value)
		if (err != nil) != loops || (loops && !strings.Contains(inWords(err), "the same queue")) {
			t.Errorf("%s: %v", keys, err)
		}
	}
}

func TestParseStatic_RefusesBadDeclarations(t *testing.T) {
	for _, declarations := range []string{`1`, `[1]`, `[{"method":"queue.delete"}]`, `[{"method":"queue.bind","colour":1}]`} {
		if _, err := ParseStatic(`{"s":{"src-uri":"amqp://","dest-uri":"amqp://","src-queue":"q","src-declarations":` + declarations + `}}`); err == nil {
			t.Errorf("%s is accepted", declarations)
		}
	}
}

// A shovel that an earlier release has stored may enter another virtual host only once it is set again.
func TestStart_UncheckedShovelWaits(t *testing.T) {
	b, err := broker.Open(broker.Options{NodeName: "amqpd@test", DataDir: t.TempDir(), Sync: store.SyncOS, PasswordHashing: meta.HashSHA256})
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	defer func() { must(b.Stop(t.Context())) }()
	must(b.Apply(meta.PutVhost{Vhost: meta.Vhost{Name: "other"}}))
	Start(b, Options{Log: slog.New(slog.DiscardHandler)})
	from := func(uri, queue string) meta.Parameter {
		return meta.Parameter{Vhost: "/", Component: Kind, Name: "s", Value: []byte(`{"src-uri":"` + uri + `","src-queue":"` + queue + `","dest-uri":"amqp://"}`)}
	}
	await := func(state, queue string) {
		t.Helper()
		for began := time.Now(); ; time.Sleep(time.Millisecond) {
			s := b.Links()[0]
			if s.State == state && s.Details["src_queue"] == queue && (state == Running || strings.Contains(s.Error, "sets it again")) {
				return
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("want %s: %+v", state, s)
			}
		}
	}
	must(b.Apply(meta.PutParameter{Parameter: from("amqp://", "own")}))
	await(Running, "own")
	must(b.Apply(meta.PutParameter{Parameter: from("amqp:///other", "q")}))
	await(Terminated, "q")
	must(b.PutCheckedParameter(broker.Actor{}, from("amqp:///other", "q")))
	await(Running, "q")
	must(b.Apply(meta.PutParameter{Parameter: from("amqp:///other", "changed")})) // as a node of an earlier release does
	await(Terminated, "changed")

	must(b.Apply(meta.DeleteParameter{Vhost: "/", Component: Kind, Name: "s"}))
	next := from("amqp:///other", "q")
	next.Name = "next"
	must(b.PutCheckedParameter(broker.Actor{}, next))
	n := 0
	for range b.Definitions().Parameters("/") {
		n++
	}
	if n != 2 {
		t.Errorf("%d parameters are stored; want a shovel and its mark", n)
	}
}

// An error keeps the message in the source. Only an exchange may route it nowhere.
func TestReturned_IsAnErrorForAQueue(t *testing.T) {
	r := run{config: config{definition: new(definition)}, log: slog.New(slog.DiscardHandler)}
	for _, fromStream := range []bool{false, true} {
		reject, err := r.returned("x", "k", fromStream)
		if err != nil || reject == fromStream {
			t.Errorf("an exchange without a binding, from a stream %t: rejected %t, %v", fromStream, reject, err)
		}
	}
	r.dest.queue = new("q")
	if _, err := r.returned("", "q", false); err == nil {
		t.Error("the message for a deleted queue is dropped")
	}
}

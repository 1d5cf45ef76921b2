package meta

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/policy"

	"pgregory.net/rapid"
)

func exported(t fataler, s *State) string {
	var b bytes.Buffer
	if err := Export(s.View(), &b, ExportOptions{}); err != nil {
		t.Fatalf("export: %v", err)
	}
	return b.String()
}

// TestExportIsWhatWasImported compares an export with the imported file as JSON values, ignoring the
// order of objects in lists.
func TestExportIsWhatWasImported(t *testing.T) {
	file := testFile(t)
	s := imported(t, New(), string(file))
	got, want := sections(t, []byte(exported(t, s))), sections(t, file)
	vhosts := want["vhosts"].([]string)
	for i := range vhosts { // RabbitMQ 3.10 exports no metadata
		vhosts[i] = `{"metadata":{},` + vhosts[i][1:]
	}
	for name := range want {
		if !reflect.DeepEqual(got[name], want[name]) {
			t.Errorf("section %s:\n got %v\nwant %v", name, got[name], want[name])
		}
	}
	if len(got) != len(want) {
		t.Errorf("%d sections, want %d", len(got), len(want))
	}
}

// RabbitMQ reads the default queue type only in the metadata.
func TestExportHasQueueTypeInMetadata(t *testing.T) {
	text := exported(t, imported(t, New(), `{"vhosts":[{"name":"v","default_queue_type":"quorum"}]}`))
	if !strings.Contains(text, `"metadata":{"default_queue_type":"quorum"}`) {
		t.Errorf("the export is %s", text)
	}
}

func sections(t *testing.T, text []byte) map[string]any {
	t.Helper()
	var all map[string]any
	if err := json.Unmarshal(text, &all); err != nil {
		t.Fatal(err)
	}
	for name, section := range all {
		if list, ok := section.([]any); ok {
			var items []string
			for _, item := range list {
				items = append(items, string(mustJSON(item)))
			}
			slices.Sort(items)
			all[name] = items
		}
	}
	return all
}

// TestExportOrder checks the key order against management-api §13.1.
func TestExportOrder(t *testing.T) {
	s := imported(t, New(), string(testFile(t)))
	at := 0
	text := exported(t, s)
	for _, want := range []string{
		`{"rabbit_version":"3.13.7"`, `,"rabbitmq_version":`, `,"product_name":"RabbitMQ"`, `,"product_version":`,
		`,"users":[{"name":"admin","password_hash":"`, `","hashing_algorithm":"`, `","tags":["administrator"],"limits":{}}`,
		`,"vhosts":[{"name":"/","metadata":{}}`,
		`,"permissions":[{"user":"admin","vhost":"/","configure":".*","write":".*","read":".*"}`,
		`,"topic_permissions":[{"user":"guest","vhost":"/","exchange":"amq.topic","write":`,
		`,"parameters":[{"value":[{"upstream":"up-1"},{"upstream":"up-2"}],"vhost":"/","component":"federation-upstream-set","name":"both"}`,
		`,"global_parameters":[{"name":"cluster_name","value":"rabbit@rmq-1.example.com"}`,
		`,"policies":[{"vhost":"/","name":"ha","pattern":"^orders","apply-to":"queues","definition":{"ha-mode":`,
		`"name":"dlx & <co>"`,
		`,"queues":[{"name":"Bestellungen für Zürich","vhost":"/","durable":true,"auto_delete":false,"arguments":{"note":{"by":["ops",3,1.5,true]}}}`,
		`,"exchanges":[{"name":"attributes","vhost":"/","type":"headers","durable":true,"auto_delete":false,"internal":false,"arguments":{}}`,
		`,"bindings":[{"source":"amq.topic","vhost":"/","destination":"scratch","destination_type":"queue","routing_key":"#","arguments":{}}`,
	} {
		next := strings.Index(strings.ReplaceAll(text[at:], "\n", ""), want)
		if next < 0 {
			t.Fatalf("%s is not in its place in\n%s", want, text)
		}
	}
}

// TestExportLeavesOut covers each kind of object that is not exported.
func TestExportLeavesOut(t *testing.T) {
	s := New()
	for _, c := range []Command{
		PutVhost{Vhost{Name: "/"}},
		PutExchange{Exchange: Exchange{Vhost: "/", Name: "amq.mine", Type: "fanout", Durable: true}},
		PutQueue{Queue: Queue{Vhost: "/", Name: "own", Exclusive: true, Owner: "c", Kind: "classic"}},
		Bind{Binding{Vhost: "/", Source: "amq.topic", Destination: "own", DestinationType: "queue"}},
	} {
		apply(t, s, c)
	}
	text := strings.ReplaceAll(exported(t, s), "\n", "")
	if !strings.HasSuffix(text, `"policies":[],"queues":[],"exchanges":[],"bindings":[]}`) {
		t.Errorf("exported %s", text)
	}
}

type failing struct{ after int }

var errFull = errors.New("full")

func (f *failing) Write(p []byte) (int, error) {
	if f.after -= len(p); f.after < 0 {
		return 0, errFull
	}
	return len(p), nil
}

func TestExportReturnsWriteErrors(t *testing.T) {
	s := imported(t, New(), string(testFile(t)))
	for i := range 20000 {
		apply(t, s, Bind{Binding{Vhost: "/", Source: "events", Destination: "orders", DestinationType: "queue", Key: strings.Repeat("k", i%200) + string(rune('a'+i/200%26))}})
	}
	for _, after := range []int{0, 100_000} {
		if err := Export(s.View(), &failing{after}, ExportOptions{}); !errors.Is(err, errFull) {
			t.Errorf("after %d bytes: %v", after, err)
		}
	}
}

// jsonable reports whether a definitions file can represent the result of a random command.
func jsonable(c Command) bool {
	switch c := c.(type) {
	case PutQueue:
		return !c.Queue.Exclusive && wide(c.Queue.Arguments)
	case PutExchange:
		return wide(c.Exchange.Arguments)
	case Bind:
		return wide(c.Binding.Arguments)
	case PutPolicy:
		return policy.ValidatePolicy(c.Policy, c.Operator) == nil
	case PutVhostLimit:
		return c.Limit.Value < 0 || c.Limit.Name != MaxQueues
	case PutUserLimit:
		return c.Limit.Name == MaxConnections
	case PutUser:
		_, err := base64.StdEncoding.DecodeString(c.User.PasswordHash)
		return err == nil
	case Batch:
		return false
	}
	return true
}

func wide(t amqp.Table) bool {
	v, ok := t.Get("a")
	return !ok || v.Kind() == amqp.KindLong
}

// TestRandomExports checks that importing an export reproduces the state.
func TestRandomExports(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		for _, c := range append(First("c", "id", "", HashSHA256), populated...) {
			s.Apply(c)
		}
		for range 60 {
			if c := anyCommand(t, batchable); jsonable(c) {
				s.Apply(c)
			}
		}
		text := exported(t, s)
		copied := New()
		commands, err := Import(strings.NewReader(text), copied.View(), ImportOptions{})
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		if _, err := copied.Apply(Batch{commands}); err != nil {
			t.Fatalf("the commands of an import: %v", err)
		}
		if again := exported(t, copied); again != text {
			t.Fatalf("exported\n%s\nthen\n%s", text, again)
		}
		a, b := exportable(s), exportable(copied)
		if !slices.Equal(a, b) {
			t.Fatalf("imported\n%q\nnot\n%q", b, a)
		}
	})
}

// exportable returns the listing of a state without the objects that an export omits.
func exportable(s *State) []string {
	var lines []string
	for vhost := range s.View().Vhosts() {
		lines = append(lines, line("vhost", *vhost))
		for x := range s.View().Exchanges(vhost.Name) {
			lines = append(lines, line("exchange", *x))
		}
		for q := range s.Queues(vhost.Name) {
			q := *q
			q.ID, q.Home = 0, ""
			lines = append(lines, line("queue", q))
		}
		for b := range s.Bindings(vhost.Name) {
			lines = append(lines, bindingLine(b))
		}
		lines = append(lines, line("policies", s.Policies(vhost.Name)), line("operator policies", s.View().OperatorPolicies(vhost.Name)))
	}
	return lines
}

// anyBytes generates hostile names: arbitrary bytes, with lengths around the limit.
var anyBytes = rapid.Custom(func(t *rapid.T) string {
	switch rapid.IntRange(0, 3).Draw(t, "kind") {
	case 0:
		return strings.Repeat("x", rapid.IntRange(254, 257).Draw(t, "bytes"))
	case 1:
		return strings.Repeat("é", rapid.IntRange(126, 129).Draw(t, "characters"))
	case 2:
		return string(rapid.SliceOfN(rapid.Byte(), 1, 300).Draw(t, "bytes"))
	}
	return rapid.StringN(1, 20, -1).Draw(t, "text")
})

// nestedTable generates a table of random depth with an arbitrary key.
func nestedTable(t *rapid.T) amqp.Table {
	key, _, _ := strings.Cut(anyBytes.Draw(t, "key"), "\x00")
	table := amqp.Table{{Key: key[:min(len(key), amqp.MaxShortString)], Value: amqp.Timestamp(rapid.Uint64().Draw(t, "time"))}}
	for range rapid.SampledFrom([]int{0, 1, amqp.MaxDepth - 2, amqp.MaxDepth - 1, amqp.MaxDepth, amqp.MaxDepth + 50}).Draw(t, "depth") {
		table = amqp.Table{{Key: "a", Value: amqp.TableOf(table)}}
	}
	return table
}

func nestedJSON(t *rapid.T) json.RawMessage {
	depth := rapid.SampledFrom([]int{0, 1, policy.MaxDepth, policy.MaxDepth + 1, 9_000, 20_000}).Draw(t, "depth")
	return json.RawMessage(strings.Repeat("[", depth) + `"[\"["` + strings.Repeat("]", depth))
}

// TestWhatIsStoredCanBeExported checks that everything the state accepts, with any name and depth,
// survives an export and import.
func TestWhatIsStoredCanBeExported(t *testing.T) {
	stored := map[string]int{} // proves that some commands were accepted
	rapid.Check(t, func(t *rapid.T) {
		s := New()
		for _, c := range First("c", "id", "", HashSHA256) {
			s.Apply(c)
		}
		vhost, user, from, to := anyBytes.Draw(t, "vhost"), anyBytes.Draw(t, "user"), anyBytes.Draw(t, "exchange"), anyBytes.Draw(t, "queue")
		had := nestedTable(t)
		for _, c := range []Command{
			PutVhost{Vhost{Name: vhost, Description: "d", Tags: []string{"t"}}},
			PutUser{User{Name: user, HashingAlgorithm: HashSHA256}},
			PutPermission{Permission{User: user, Vhost: vhost}},
			PutTopicPermission{TopicPermission{User: "guest", Vhost: "/", Exchange: from}},
			PutExchange{Exchange: Exchange{Vhost: "/", Name: from, Type: "topic", Durable: true, Arguments: nestedTable(t)}},
			PutQueue{Queue: Queue{Vhost: "/", Name: to, Durable: true, Kind: "classic", Arguments: had}},
			SetQueueArguments{Vhost: "/", Name: to, Had: had, Set: nestedTable(t)},
			Bind{Binding{Vhost: "/", Source: from, Destination: to, DestinationType: "queue", Key: anyBytes.Draw(t, "key"), Arguments: nestedTable(t)}},
			PutPolicy{Policy: Policy{Vhost: "/", Name: anyBytes.Draw(t, "policy"), ApplyTo: "all", Definition: policy.Definition{"max-length": int64(1)}}},
			PutPolicy{Policy: Policy{Vhost: "/", Name: anyBytes.Draw(t, "policy"), ApplyTo: "queues", Definition: policy.Definition{"max-length": int64(1)}}, Operator: true},
			PutParameter{Parameter{Vhost: "/", Component: anyBytes.Draw(t, "component"), Name: anyBytes.Draw(t, "parameter"), Value: nestedJSON(t)}},
			PutGlobalParameter{GlobalParameter{Name: anyBytes.Draw(t, "parameter"), Value: nestedJSON(t)}},
		} {
			if _, err := s.Apply(c); err == nil {
				stored[fmt.Sprintf("%T", c)]++
			} else if len(err.Error()) > 2000 {
				t.Fatalf("an error message of %d bytes", len(err.Error()))
			}
		}
		text, copied := exported(t, s), New()
		commands, err := Import(strings.NewReader(text), copied.View(), ImportOptions{})
		if err != nil {
			t.Fatalf("%v in\n%s", err, text)
		}
		if _, err := copied.Apply(Batch{commands}); err != nil {
			t.Fatalf("the commands of an import: %v", err)
		}
		if again := exported(t, copied); again != text {
			t.Fatalf("exported\n%s\nthen\n%s", text, again)
		}
	})
	for _, c := range commands {
		name := fmt.Sprintf("%T", c)
		_, isLimit := c.(PutUserLimit)
		if _, of := c.(PutVhostLimit); strings.HasPrefix(name, "meta.Put") && !isLimit && !of && stored[name] == 0 {
			t.Errorf("%s was never accepted", name)
		}
	}
}

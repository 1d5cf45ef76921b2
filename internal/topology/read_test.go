package topology

import (
	"strings"
	"testing"
)

const (
	sampleYAML = "queues:\n  - &first\n    name: 007\n    arguments: {x-max-length: 1_000, x-message-ttl: 90s}\n  - {<<: *first, name: café, durable: no}\n"
	sampleJSON = `{"rabbit_version": "3.10.8", "queues": [
	{"name": "007", "arguments": {"x-max-length": 1000, "x-message-ttl": 90000, "x-queue-type": "undefined"}},
	{"name": "caf\u00e9", "durable": false, "arguments": {"x-max-length": 1000, "x-message-ttl": "90s", "x-amqpd-paused": true}}, // a comment
	{"name": "amq.gen-1", "arguments": []},
]}`
)

func read(content string) (*File, error) {
	return Read([]byte(content), func(string) (string, bool) { return "", false })
}

func TestRead_EveryFormGivesTheSameObjects(t *testing.T) {
	const arguments = `{"arguments":{"x-max-length":1000,"x-message-ttl":90000},"auto_delete":false,`
	const want = "[" + arguments + `"durable":true,"name":"007"},` + arguments + `"durable":false,"name":"café"}]`
	for _, content := range []string{sampleYAML, sampleJSON, "\ufeff---\r\n" + strings.ReplaceAll(sampleYAML, "\n", "\r\n")} {
		f, err := read(content)
		if err != nil {
			t.Fatalf("%v\n%s", err, content)
		}
		var fields []any
		for _, o := range f.Objects {
			fields = append(fields, o.Fields)
		}
		if got := encode(fields); got != want {
			t.Errorf("got %s, want %s, from\n%s", got, want, content)
		}
	}
}

// YAML that is cut between two lines can be a valid file, which is why deletions need a confirmation.
func TestRead_RefusesAFileThatIsCutWithinALine(t *testing.T) {
	for _, content := range []string{sampleYAML, sampleJSON} {
		for end := range len(content) {
			cut := content[:end]
			if _, err := read(cut); err == nil && (content == sampleJSON || !strings.HasSuffix(cut, "\n")) {
				t.Errorf("this was accepted:\n%s", cut)
			}
		}
	}
}

func TestRead_RefusesAnAliasThatContainsItself(t *testing.T) {
	if _, err := read("queues:\n  - name: q\n    arguments: &a {again: *a}\n"); err == nil {
		t.Error("the file was accepted")
	}
}

func TestFile_Request(t *testing.T) {
	const ofOneVhost = "queues: [{name: q}]\npolicies: [{vhost: old, name: p, pattern: a, definition: {}}]\n" // as RabbitMQ exports it
	const ofTwo = "queues: [{name: q, vhost: a}, {name: q, vhost: b}]\n"
	for _, row := range []struct {
		content, vhost string
		isGiven        bool
		want           string // the virtual hosts of the objects, or an error
	}{
		{"queues: [{name: q}]\n", "/", false, "/"},
		{ofOneVhost, "/", false, "old old"},
		{ofOneVhost, "new", true, "new new"},
		{ofTwo, "/", false, "a b"},
		{ofTwo, "b", true, "b"},
		{ofTwo, "c", true, "the file has nothing in the virtual host c"},
		{ofTwo + "exchanges: [{name: x}]\n", "/", false, `line 2: exchange "x": it needs the field vhost`},
	} {
		f, err := read(row.content)
		if err != nil {
			t.Fatal(err)
		}
		r, err := f.Request("name", row.vhost, row.isGiven)
		if err != nil {
			if !strings.HasPrefix(err.Error(), row.want) {
				t.Errorf("%+v: %v", row, err)
			}
			continue
		}
		var vhosts []string
		for _, o := range r.Objects {
			vhosts = append(vhosts, o.Vhost())
		}
		if got := strings.Join(vhosts, " "); got != row.want {
			t.Errorf("%+v: got %s", row, got)
		}
	}
}

package topology

import (
	"strings"
	"testing"

	"amqpd/internal/definitions/document"
)

const (
	sampleYAML = "queues:\n  - &first\n    name: 007\n    arguments: {x-max-length: 1_000, x-message-ttl: 90s}\n  - {<<: *first, name: café, durable: no}\n"
	sampleJSON = `{"rabbit_version": "3.10.8", "queues": [
	{"name": "007", "arguments": {"x-max-length": 1000, "x-message-ttl": 90000, "x-queue-type": "undefined"}},
	{"name": "caf\u00e9", "durable": false, "arguments": {"x-max-length": 1000, "x-message-ttl": "90s", "x-amqpd-paused": true}}, // a comment
	{"name": "amq.gen-1", "arguments": []},
]}`
)

var environment = map[string]string{"ENV": "prod", "MAX": "500", "ON": "true", "TRICKY": "a: [b] #${ENV}", "NOTHING": "null", "PASSWORD": "p@ss"}

func read(content string) (*File, error) {
	return Read([]byte(content), func(name string) string { return environment[name] })
}

func TestRead_EveryFormGivesTheSameObjects(t *testing.T) {
	const arguments = `{"arguments":{"x-max-length":1000,"x-message-ttl":90000},"auto_delete":false,`
	const want = "[" + arguments + `"durable":true,"name":"007"},` + arguments + `"durable":false,"name":"café"}]`
	for _, content := range []string{sampleYAML, sampleJSON, strings.TrimSpace(sampleYAML), "%YAML 1.2\n---\n" + sampleYAML, "\ufeff---\r\n" + strings.ReplaceAll(sampleYAML, "\n", "\r\n")} {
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

func TestRead_RefusesJSONThatIsCut(t *testing.T) {
	for end := range len(sampleJSON) {
		if _, err := read(sampleJSON[:end]); err == nil {
			t.Errorf("this was accepted:\n%s", sampleJSON[:end])
		}
	}
}

const (
	queueWith   = "queues:\n- name: q\n  "
	bindingWith = "bindings:\n- source: x\n  destination: q\n  "
	userWith    = "users:\n- name: u\n  "
	shovelWith  = "parameters:\n- name: s\n  component: shovel\n  value: "
)

func TestRead_GivesAFieldTheValueThatItsAuthorMeant(t *testing.T) {
	for _, row := range []struct{ content, field, want string }{
		{"queues:\n- name: orders.${ENV}.${REGION:-eu}", "name", `"orders.prod.eu"`},
		{"queues:\n- name: ${TRICKY}", "name", `"a: [b] #${ENV}"`},
		{"queues:\n- name: ${NOTHING}${SUFFIX:-}", "name", `"null"`},
		{"queues:\n- name: a$ $ENV $$ $${ENV} $$${ENV}", "name", `"a$ $ENV $$ ${ENV} $${ENV}"`},
		{"queues:\n- name: |\n    block\n", "name", `"block"`},
		{`{"queues": [{"name": "q", "auto_delete": "${ON}", "_comment": "${UNSET}"}], "$schema": "s"}`, "auto_delete", "true"},
		{"{queues: [{name: flow}]}", "name", `"flow"`},
		{"x-work: &work {type: quorum}\nx-unused: ${UNSET}\nqueues: [{name: q, <<: [*work, *work], x-owner: me}]", "type", `"quorum"`},
		{"bindings:\n# - none\n" + queueWith + "arguments:\n  # x-max-length: 1\n", "arguments", "{}"},
		{queueWith + `arguments: {x-max-length: "${MAX}", x-delivery-limit: "2", x-expires: null}`, "arguments", `{"x-delivery-limit":2,"x-max-length":500}`},
		{queueWith + `arguments: {x-dead-letter-routing-key: 0404, x-single-active-consumer: "true"}`, "arguments", `{"x-dead-letter-routing-key":"0404","x-single-active-consumer":true}`},
		{queueWith + "arguments: {x-delivery-limit: 5.0}", "arguments", `{"x-delivery-limit":5}`},
		{bindingWith + "arguments:\n    a: ${MAX}\n    b: '${MAX}'\n    c: null\n    x-expires: 1h", "arguments", `{"a":500,"b":"500","c":null,"x-expires":"1h"}`},
		{"policies: [{name: p, pattern: a, definition: {ha-mode: exactly, ha-params: '2'}}]", "definition", `{"ha-mode":"exactly","ha-params":2}`},
		{shovelWith + `{src-queue: 1001, src-prefetch-count: "5", dest-queue-args: {x-expires: 1s}}`, "value", `{"dest-queue-args":{"x-expires":1000},"src-prefetch-count":5,"src-queue":"1001"}`},
		{shovelWith + `{src-uri: "amqp://u:${PASSWORD:-dev}@${ENV}"}`, "value", `{"src-uri":"amqp://u:p%40ss@prod"}`},
		{userWith + "limits: [[max-channels, 5]]", "limits", `{"max-channels":5}`},
		{userWith + "password: ${PASSWORD:-dev}", "password", `"p@ss"`},
		{userWith + "password_hash: AAAA\nrabbit_version: 3.5.7", "hashing_algorithm", `"rabbit_password_hashing_md5"`},
	} {
		f, err := read(row.content)
		if err != nil {
			t.Errorf("%v\n%s", err, row.content)
		} else if got := encode(f.Objects[0].Fields[row.field]); got != row.want {
			t.Errorf("got %s, want %s, from\n%s", got, row.want, row.content)
		}
	}
}

func TestRead_NamesTheCauseOfARefusal(t *testing.T) {
	for content, want := range map[string]string{
		queueWith + "type: ${UNSET}":                         "line 3: the environment variable UNSET is empty or not set",
		userWith + "password: ${PASSWORD-dev}":               "line 3: a variable must be written as",
		userWith + "password: ${A:-${PASSWORD}}":             "line 3: a variable must be written as",
		userWith + "password: '{{ password }}'":              "line 3: the password looks like a variable",
		userWith + "password: {{ password }}":                "line 3: password must be a single value",
		userWith + "password: !env PASSWORD":                 "line 3: amqpd does not know the YAML tag !env",
		shovelWith + "{src-uri: 'amqp://u:$(PASSWORD)@h'}":   "line 4: the password looks like a variable",
		queueWith + "arguments: {x-max-length: ${MAX}}":      "around a ${NAME} within braces",
		queueWith + "arguments: {x-delivery-limit: n/a}":     "line 3: x-delivery-limit must be a decimal number",
		queueWith + "arguments: {x-delivery-limit: 2.5}":     "line 3: x-delivery-limit must be a whole number",
		queueWith + "arguments: {x-consumer-timeout: -1}":    "line 3: x-consumer-timeout must be 0 or more",
		queueWith + "arguments: {x-queue-master-locator: x}": `line 3: x-queue-master-locator cannot be "x"`,
		queueWith + "x-mesage-ttl: 5":                        "put it under arguments",
	} {
		if _, err := read(content); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s, from\n%s", err, want, content)
		}
	}
}

func TestRead_NotesAPasswordThatNamesAVariable(t *testing.T) {
	f, err := read(userWith + "password: $PASSWORD")
	if err != nil || f.Objects[0].Text("password") != "$PASSWORD" || len(f.Notes) != 1 {
		t.Errorf("got %+v, %v", f, err)
	}
}

func TestExport_QuotesWhatYAML11WouldMisread(t *testing.T) {
	for _, name := range []string{"no", "On", "Y", "12:30", "0o7", "=", "1_0", "2027-01-31", ".5"} {
		var file strings.Builder
		x := Export{Objects: []Object{{Section: document.Queues, Fields: Table{"name": name}}}}
		if err := x.WriteYAML(&file); err != nil || !strings.Contains(file.String(), `name: "`+name+`"`) {
			t.Errorf("got %v\n%s", err, &file)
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

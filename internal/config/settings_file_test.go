package config

import (
	"strings"
	"testing"
)

func TestSettingsFile_JSONAsYAML(t *testing.T) {
	for _, test := range []struct{ key, yaml, want string }{
		{"node-tags", "\n  zone: eu-1a\n  Rack: 7\n  ssd: true", `{"Rack":"7","ssd":"true","zone":"eu-1a"}`},
		{"node-tags", `'{"zone": "a"}'`, `{"zone": "a"}`},
		{"cluster-tags", "{release: 1.10}", `{"release":"1.10"}`},
		{"default-vhost-limits", "\n  - pattern: ^test\n    max-queues: 10", `[{"max-queues":10,"pattern":"^test"}]`},
		{"default-vhost-limits", "[]", ""},
		{"default-vhost-users", "[{name: 7, password: 12345, tags: [management]}]", `[{"name":"7","password":"12345","tags":["management"]}]`},
		{"default-vhost-policies", "[{name: p, definition: {max-length: 5}}]", `[{"definition":{"max-length":5},"name":"p"}]`},
	} {
		c, err := load(t, "amqpd.yaml", test.key+": "+test.yaml)
		if err != nil {
			t.Errorf("%s: %v", test.key, err)
		} else if c.texts[test.key] != test.want {
			t.Errorf("%s is %s, want %s", test.key, c.texts[test.key], test.want)
		}
	}
	for _, s := range settings {
		if strings.Contains(s.doc, "in JSON") && s.kind != "JSON" {
			t.Errorf("%s is in JSON, but has the kind %s, which takes no mapping", s.key, s.kind)
		}
	}
}

func TestSettingsFile_OneYAMLDocument(t *testing.T) {
	for text, wantError := range map[string]string{
		"node-name: a\n":                        "",
		"---\nnode-name: a\n...\n":              "",
		"node-name: a\n---\n# nothing\n":        "",
		"---\n---\nnode-name: a\n":              "",
		"node-name: a\n---\nlog-level: debug\n": "line 2: a second YAML document",
		"node-name: a\n---\n---\nunknown: 1\n":  "line 3: a second YAML document",
	} {
		values := map[string]any{}
		err := yamlAsTyped{}.Decode([]byte(text), values)
		if wantError == "" && (err != nil || values["node-name"] != "a") {
			t.Errorf("%q gives %v, %v", text, values, err)
		}
		if wantError != "" && (err == nil || !strings.Contains(err.Error(), wantError)) {
			t.Errorf("%q gives the error %v; want %s", text, err, wantError)
		}
	}
}

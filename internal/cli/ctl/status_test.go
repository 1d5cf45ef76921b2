package ctl

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Node and cluster status report the same facts in every format.
func TestStatus(t *testing.T) {
	answers := map[string]string{
		"/api/nodes":         `[{"name":"a","running":true,"being_drained":true},{"name":"b","running":true,"partitions":["a"]}]`,
		"/api/nodes/a":       `{"name":"a","running":true,"being_drained":true,"os_pid":"1"}`,
		"/api/overview":      `{"node":"a"}`,
		"/api/vhosts":        `[{"name":"/"}]`,
		"/api/connections":   `[{"name":"c","node":"a"},{"name":"d","node":"b"}]`,
		"/api/queues//":      `[{"name":"jobs"}]`,
		"/api/feature-flags": `[]`,
	}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, answers[r.URL.Path])
	}))
	defer s.Close()
	for _, test := range []struct{ command, want string }{
		{"status", "Is under maintenance?: true"},
		{"status", "Connection count: 1"},
		{"status --formatter json", `"is_under_maintenance":true`},
		{"cluster_status", "Node: a, status: marked for maintenance\nNode: b, status: not under maintenance"},
		{"cluster_status --formatter json", `"maintenance_status":{"a":"marked for maintenance","b":"not under maintenance"}`},
		{"cluster_status", "Node b cannot communicate with a"},
		{"cluster_status --formatter json", `"partitions":{"b":["a"]}`},
		{"cluster_status --formatter erlang", "{nodes,[{disc,[a,b]}]}"},
		{"cluster_status --formatter erlang", "{running_nodes,[a,b]}"},
		{"report", "status: marked for maintenance"},
		{"report", "jobs"},
	} {
		var out, failed bytes.Buffer
		args := append([]string{"--url", s.URL, "-q"}, strings.Fields(test.command)...)
		if code := Run("rabbitmqctl", args, IO{Out: &out, Err: &failed}); code != 0 || !strings.Contains(out.String(), test.want) {
			t.Errorf("%s ended with %d: %s%s", test.command, code, out.String(), failed.String())
		}
	}
}

// Printing must not modify the column names, which all calls share.
func TestPrintCSV_LeavesTheColumns(t *testing.T) {
	columns := []string{"name"}
	var out bytes.Buffer
	for range 2 {
		printCSV(&call{IO: IO{Out: &out}}, rows{columns: columns, list: [][]any{{"q"}}})
	}
	if got := out.String(); got != "\"name\"\n\"q\"\n\"name\"\n\"q\"\n" {
		t.Errorf("printed %s", got)
	}
}

// Tables among a message's headers, such as x-death, are printed like a queue's arguments.
func TestText_NestedTables(t *testing.T) {
	got := text([]any{map[string]any{"queue": "q", "routing-keys": []any{"k"}}})
	if want := `[[{"queue","q"},{"routing-keys",["k"]}]]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

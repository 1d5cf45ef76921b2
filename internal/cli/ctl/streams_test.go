package ctl

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// streamAPI has the responses of a node with a group of two, in both protocols, on the stream s.
var streamAPI = map[string]string{
	"/api/overview": `{"node":"n@h"}`,
	"/api/consumers//": `[
		{"queue":{"name":"s"},"consumer_tag":"stream.subid-4","active":true,"arguments":{"name":"g","single-active-consumer":"true"},"channel_details":{"name":"","connection_name":"a"}},
		{"queue":{"name":"s"},"consumer_tag":"tag","active":false,"arguments":{"x-stream-group":"g"},"channel_details":{"name":"b (1)","connection_name":"b"}},
		{"queue":{"name":"s"},"consumer_tag":"stream.subid-5","active":true,"arguments":{"name":"g"},"channel_details":{"name":"","connection_name":"a"}}]`,
	"/api/stream///s/tracking": `{"writers":{"w":18446744073709551615},"offsets":{"old":7},
		"groups":[{"name":"g","offset":null,"members":2,"partition_index":-1},{"name":"old","offset":7,"members":0,"partition_index":-1}]}`,
	"/api/stream/consumers//":     `[{"subscription_id":4,"queue":{"name":"s"},"offset_lag":3,"properties":{"name":"g"}}]`,
	"/api/stream///s/offsets/old": "",
}

func TestStreamCommands(t *testing.T) {
	var put []byte
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut {
			put, _ = io.ReadAll(r.Body)
		}
		if text, known := streamAPI[r.URL.Path]; known {
			_, _ = io.WriteString(w, text)
		} else {
			http.Error(w, `{"error":"Object Not Found","reason":"Not Found"}`, http.StatusNotFound)
		}
	}))
	defer api.Close()
	for line, want := range map[string]string{
		"list_stream_consumer_groups":                          "s\tg\t-1\t2\n",
		"list_stream_group_consumers --stream s --reference g": "4\ta\tactive (connected)\ntag\tb\twaiting (connected)\n",
		"list_stream_tracking s":                               "writer\tw\t18446744073709551615\noffset\told\t7\n",
		"list_stream_tracking s --offset":                      "offset\told\t7\n",
		"list_stream_consumers stream offset_lag properties":   "s\t3\t#{<<\"name\">> => <<\"g\">>}\n",
		"reset_offset --stream s --reference old":              "",
	} {
		var out bytes.Buffer
		code := Run("rabbitmq-streams", append([]string{"--url", api.URL, "-s", "--formatter", "table"}, strings.Fields(line)...), IO{Out: &out, Err: &out})
		if code != 0 || out.String() != want {
			t.Errorf("%s: exit code %d and %q, want %q", line, code, &out, want)
		}
	}
	if !bytes.Contains(put, []byte(`{"offset":"first"}`)) {
		t.Errorf("reset_offset sent %s", put)
	}
}

func TestDeleteStreamNames(t *testing.T) {
	queries := make(chan string, 1)
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			queries <- r.URL.RawQuery
		}
		_, _ = io.WriteString(w, `{"node":"n@h","deleted":1}`)
	}))
	defer api.Close()
	for line, want := range map[string]string{
		"s a&b":                  "expired=false&name=a%26b&type=offset",
		"s --producers --all":    "expired=false&prefix=&type=producer",
		"s --expired --prefix x": "expired=true&prefix=x&type=offset",
		"s":                      "",
		"s --prefix=":            "",
		"s a --all":              "",
	} {
		code := Run("rabbitmqctl", append([]string{"--url", api.URL, "delete_stream_names"}, strings.Fields(line)...), IO{Out: io.Discard, Err: io.Discard})
		got := ""
		if len(queries) > 0 {
			got = <-queries
		}
		if got != want || (code == 0) != (want != "") {
			t.Errorf("%s: exit code %d and the query %q, want %q", line, code, got, want)
		}
	}
}

func TestSuperStreamOptions(t *testing.T) {
	for text, want := range map[string]any{"PT10M30S": "630s", "P1M1DT1H": "2682000s", "P": nil, "PT0S": nil, "1h": nil} {
		if got, ok := parseAge(text); ok != (want != nil) || ok && got != want {
			t.Errorf("%s: got %v, %v", text, got, ok)
		}
	}
	for text, want := range map[string]int64{"20gb": 20e9, "1MiB": 1 << 20, "7": 7, "x": 0, "1.5gb": 0, "99999999999tb": 0} {
		if got, ok := parseSize(text); ok != (want != 0) || ok && got != want {
			t.Errorf("%s: got %v, %v", text, got, ok)
		}
	}
}

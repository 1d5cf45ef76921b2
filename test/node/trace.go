package node

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"amqpd/test/internal/must"
)

// Trace starts a trace of the virtual host "/". The function that it returns reads on until it has seen the given
// events, in any order. Each is written as its kind, reason and protocol, as far as it has them.
func (n *Node) Trace(query string) (await func(events ...string)) {
	n.t.Helper()
	r, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, "http://guest:guest@"+n.HTTP+"/api/trace/%2F?"+query, http.NoBody)
	must.OK(n.t, err)
	answer, err := (&http.Client{Timeout: time.Minute}).Do(r)
	must.OK(n.t, err)
	n.t.Cleanup(func() { answer.Body.Close() })
	lines := bufio.NewScanner(answer.Body)
	return func(events ...string) {
		n.t.Helper()
		for seen := ""; len(events) > 0; seen += lines.Text() + "\n" {
			if !lines.Scan() {
				n.t.Fatalf("the trace lacks %q (%v):\n%s", events, lines.Err(), seen)
			}
			var e struct{ Event, Reason, Protocol string }
			_ = json.Unmarshal([]byte(strings.TrimPrefix(lines.Text(), "data: ")), &e) // some lines are empty
			if i := slices.Index(events, strings.Join(strings.Fields(fmt.Sprintln(e.Event, e.Reason, e.Protocol)), " ")); i >= 0 {
				events = slices.Delete(events, i, i+1)
			}
		}
	}
}

package incidents

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"syscall"
	"testing"
	"time"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

type timeline struct {
	Events []struct {
		Kind, Phase, Node, Text string
		Timestamp               int64
		Copies                  []string
	}
	Missing []string `json:"missing_nodes"`
}

// awaitTimeline waits until the node's timeline has exactly the given numbers of events, by kind and phase.
func awaitTimeline(t *testing.T, n *node.Node, want map[string]int, missing int) (page timeline) {
	t.Helper()
	must.Await(t, func() (bool, any) {
		time.Sleep(100 * time.Millisecond)
		page = timeline{}
		if err := json.Unmarshal(n.Ask(http.MethodGet, "/api/timeline?limit=1000", ""), &page); err != nil {
			t.Fatal(err)
		}
		counts := map[string]int{}
		for _, e := range page.Events {
			if _, wanted := want[e.Kind+e.Phase]; wanted {
				counts[e.Kind+e.Phase]++
			}
		}
		return maps.Equal(counts, want) && len(page.Missing) == missing, fmt.Sprint(want, " in ", page)
	})
	return page
}

// A node has a memory alarm, and is killed during the alarm. Another is stopped cleanly, and a third freezes.
func TestTimeline_OfThreeNodes(t *testing.T) {
	nodes := amqpd.StartCluster(t, 3).Nodes
	asked, victim, other := nodes[0], nodes[1], nodes[2]
	other.Ask(http.MethodPut, "/api/policies/%2F/cap", `{"pattern":"^q","definition":{"max-length":5}}`)
	victim.Ask(http.MethodPut, "/api/settings/memory-limit", `{"value":"1MiB"}`)
	want := map[string]int{"node.start": 3, "policy.put": 1, "alarm.memorybegin": 1}
	awaitTimeline(t, asked, want, 0)
	for _, n := range nodes {
		await(t, n, "memory_alarm")
	}
	awaitTimeline(t, asked, want, 0)

	time.Sleep(time.Second) // the victim writes its records
	killed := time.Now()
	victim.Kill()
	want["node.start"], want["failover.down"], want["alarm.memoryend"] = 2, 1, 1
	awaitTimeline(t, asked, want, 1)

	victim.Restart()
	want["node.start"], want["node.crash"], want["failover.up"] = 4, 1, 1
	for _, n := range nodes {
		for _, e := range awaitTimeline(t, n, want, 0).Events {
			early := killed.Sub(time.UnixMilli(e.Timestamp))
			if e.Kind == "node.crash" && (early < -time.Second || early > 30*time.Second) {
				t.Errorf("the crash is shown %v before it happened", early)
			}
			if e.Kind == "alarm.memory" && e.Phase == "begin" && len(e.Copies) != 2 {
				t.Errorf("the alarm has the copies %q", e.Copies)
			}
		}
	}

	other.Stop()
	other.Restart()
	awaitTimeline(t, asked, map[string]int{"node.start": 5, "node.stop": 1, "node.crash": 1, "policy.put": 1}, 0)

	if err := syscall.Kill(other.Pid(), syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	awaitTimeline(t, asked, map[string]int{"node.crash": 1}, 1)
	other.Kill()
}

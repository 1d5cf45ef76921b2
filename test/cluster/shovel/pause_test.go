package shovel

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"amqpd/test/internal/must"
)

const pausedShovel = "/api/shovels/vhost/%2F/s"

func (s site) awaitPaused(name string) shovelStatus {
	s.t.Helper()
	return s.awaitStatus(name, "is paused", func(st shovelStatus) bool { return st.State == "paused" })
}

func TestPause_LastsUntilTheShovelIsResumedOrDeleted(t *testing.T) {
	t.Parallel()
	s := startSite(t)
	s.shovel("s", nil)
	s.awaitRunning("s")
	s.Ask("PUT", pausedShovel+"/pause", "")
	s.awaitPaused("s")
	s.send("", "s.in", 0, 10)

	s.shovel("s", object{"src-prefetch-count": 5})
	s.Ask("DELETE", pausedShovel+"/restart", "")
	s.Ask("POST", "/api/restore/resume-links", "{}")
	s.Kill()
	s.Restart()
	s.awaitPaused("s")
	must.Equal(t, s.ready("s.in"), 10)

	archive, restored := filepath.Join(t.TempDir(), "backup"), startSite(t)
	for _, command := range [][]string{{"backup", archive, "--data-dir", s.Data()}, {"restore", archive, "--data-dir", restored.Data()}} {
		if out, code := binary.Run(t, command...); code != 0 {
			t.Fatal(out)
		}
	}
	restored.awaitStatus("s", "is still paused", func(st shovelStatus) bool { return st.Reason == "an operator has paused it" })
	must.Equal(t, restored.ready("s.in"), 10)

	s.Ask("PUT", pausedShovel+"/resume", "")
	s.expect("s.out", 0, 10)

	restored.Ask("DELETE", pausedShovel, "")
	restored.shovel("s", nil)
	restored.awaitRunning("s")
	restored.expect("s.out", 0, 10)
}

func TestPause_LastsThroughAFailover(t *testing.T) {
	t.Parallel()
	nodes := binary.StartCluster(t, 3).Nodes
	s := site{nodes[0], t}
	for _, queue := range []string{"s.in", "s.out"} {
		s.queue(queue, map[string]any{"x-queue-type": "quorum"})
	}
	s.shovel("s", nil)
	s.awaitRunning("s")
	s.Ask("PUT", pausedShovel+"/pause", "")
	owner := s.awaitPaused("s").Node
	s.send("", "s.in", 0, 10)
	for i, n := range nodes {
		if bytes.Contains(n.Ask("GET", "/api/overview?columns=node", ""), []byte(strconv.Quote(owner))) {
			n.Kill()
			s = site{nodes[(i+1)%len(nodes)], t}
			break
		}
	}
	s.awaitStatus("s", "is paused on another node", func(st shovelStatus) bool { return st.State == "paused" && st.Node != owner })
	s.awaitReady("s.in", 10)
	s.Ask("PUT", pausedShovel+"/resume", "")
	s.expect("s.out", 0, 10)
}

// The shovels log in at both ends, so that no queue makes one node the best for them.
func TestPause_KeepsTheCounts(t *testing.T) {
	t.Parallel()
	s := site{binary.StartCluster(t, 3).Nodes[0], t}
	remote := "amqp://guest:guest@" + s.Addr
	s.shovel("a", object{"src-uri": remote, "dest-uri": remote})
	s.awaitRunning("a")
	s.shovel("s", object{"src-uri": remote, "dest-uri": remote})
	s.awaitRunning("s")
	s.Ask("DELETE", "/api/shovels/vhost/%2F/a", "") // now another node has the fewest links
	hasMoved := func(state string, n int) {
		t.Helper()
		s.awaitStatus("s", "is "+state+" and has moved "+strconv.Itoa(n), func(st shovelStatus) bool { return st.State == state && st.Forwarded == n })
	}
	s.send("", "s.in", 0, 10)
	hasMoved("running", 10)
	s.Ask("PUT", pausedShovel+"/pause", "")
	hasMoved("paused", 10)
	s.send("", "s.in", 10, 15)
	s.Ask("PUT", pausedShovel+"/resume", "")
	hasMoved("running", 15)
}

func TestPause_IsExportedAndAppliesOnlyToANewShovel(t *testing.T) {
	t.Parallel()
	s, other := startSite(t), startSite(t)
	s.shovel("s", nil)
	s.awaitRunning("s")
	s.Ask("PUT", pausedShovel+"/pause", "")
	export := string(s.Ask("GET", "/api/definitions", ""))
	other.queue("s.in", nil)
	other.send("", "s.in", 0, 10)
	other.Ask("POST", "/api/definitions", export)
	other.awaitPaused("s")
	must.Equal(t, other.ready("s.in"), 10)

	other.Ask("PUT", pausedShovel+"/resume", "")
	other.Ask("POST", "/api/definitions", export)
	must.Equal(t, bytes.Contains(other.Ask("GET", "/api/definitions", ""), []byte("_paused")), false)
	other.expect("s.out", 0, 10)

	file := filepath.Join(t.TempDir(), "definitions.json")
	must.OK(t, os.WriteFile(file, []byte(export), 0o600))
	if out, code := binary.Run(t, "apply", file, "--name", "site", "--yes", "--data-dir", s.Data()); code != 0 {
		t.Errorf("amqpd apply refuses the export: %s", out)
	}
}

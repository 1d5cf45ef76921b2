package console

import (
	"net/http"
	"strings"
	"testing"
)

// TestReplicated repeats the tests of queues, messages and clients on a cluster of three nodes. Every
// queue has three replicas, and those that a test declares are led by another node than the console's.
func TestReplicated(t *testing.T) {
	for name, test := range map[string]func(*testing.T){
		"QueueLife": TestQueueLife, "ChangeArguments": TestChangeArguments, "LiveRates": TestLiveRates,
		"Redrive": TestRedrive, "RedriveAll": TestRedriveAll, "MoveWhatIsFound": TestMoveWhatIsFound,
		"CloseConnection": TestCloseConnection, "SeesProblems": TestOperator_SeesProblems, "SeesTheCulprit": TestOperator_SeesTheCulprit,
		"MonitoringUser": TestMonitoringUser, "RedriveOneCause": TestCounts_RedriveOneCause,
		"DownloadCorrectAndDelete": TestCounts_DownloadCorrectAndDelete,
	} {
		t.Run(name, test)
	}
}

// replicated reports whether a test runs as part of TestReplicated.
func replicated(t *testing.T) bool { return strings.HasPrefix(t.Name(), "TestReplicated/") }

// startReplicated starts the cluster of TestReplicated and returns its first node.
func startReplicated(t *testing.T, flags ...string) *console {
	t.Helper()
	n := cluster(t, 3, flags...)[0]
	n.must(http.MethodPut, "/policies/%2F/replicated", map[string]any{
		"pattern": "", "apply-to": "queues", "priority": -1, "definition": map[string]any{"ha-mode": "all"},
	})
	return n
}

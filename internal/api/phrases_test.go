package api

import "testing"

// Commands of earlier releases look for these phrases in the errors of later nodes.
func TestPhrasesStayAsReleased(t *testing.T) {
	for _, c := range [][2]string{
		{NotQuorum, "is not a quorum queue"},
		{NotStream, "is not a stream"},
		{NotClustered, "is not in a cluster"},
		{NodeRunning, "is running: stop it first"},
		{NeedsQueuesTrue, "; queues=true"},
		{BackupNodeDown, "messages on a node that is down cannot be read"},
		{Closed, "the cluster is closed to clients"},
	} {
		if c[0] != c[1] {
			t.Errorf("the phrase %q has become %q", c[1], c[0])
		}
	}
}

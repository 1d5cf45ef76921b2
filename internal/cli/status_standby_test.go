package cli_test

import (
	"net/http"
	"strings"
	"testing"
)

func TestStatus_KnowsTheStandby(t *testing.T) {
	n := startNode(t)
	if out := n.ok("status").out; strings.Contains(strings.ToLower(out), "standby") {
		t.Errorf("without a standby:\n%s", out)
	}
	n.api(http.MethodPut, "/api/standbys/ID1", object{
		"name": "dr1", "dir": "/srv/points", "interval": 10_000, "keep": 86_400_000, "exclude": "^logs$",
		"has_point": true, "point_age": 4000,
	}, nil)
	contains(t, n.ok("status").out, "dr1 is current: its last complete point was 4s old")
}

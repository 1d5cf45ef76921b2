package cli_test

import (
	"net/http"
	"testing"
)

func TestClusterCommands_NameTheMissingTag(t *testing.T) {
	n := startNode(t)
	user := n.as("management")
	n.api(http.MethodDelete, "/api/permissions/%2F/management", nil, nil)
	user.fails("needs the tag", "standby", "close", "--yes")
	user.fails("needs the tag", "node", "remove", "other", "--yes")
}

package cli_test

import (
	"net/http"
	"testing"
)

func TestCommands_FindTheNodeAndExplainMistakes(t *testing.T) {
	local := startNode(t)
	local.api(http.MethodPut, "/api/vhosts/shop", object{}, nil)
	local.api(http.MethodPut, "/api/queues/%2F/orders", object{"durable": true}, nil)
	user := local.as("management")
	for _, n := range []*testNode{local, user} {
		contains(t, n.ok("queue", "list").out, "orders classic")
		contains(t, n.ok("queue", "list", "--json").out, `"name": "orders"`)
	}
	local.fails(`there is no virtual host "shpo"; did you mean "shop"?`, "queue", "list", "--vhost", "shpo")
	user.fails(`there is no virtual host "shop" that the user "management" may use`, "queue", "list", "--vhost", "shop")
	contains(t, local.ok("queue", "--json", "list").out, `"name": "orders"`)
	local.fails(`there is no queue "purge"`, "queue", "-y", "delete", "purge")
	local.fails("needs a command before its flags", "queue", "--jsno", "list")
	local.fails("needs a command before its flags", "queue", "--json")
	local.fails("did you mean list?", "queue", "lsit")
	local.fails("did you mean --json?", "queue", "list", "--jsno")
	local.fails("put -- before a name", "queue", "list", "-x")
	local.fails("one argument too many", "queue", "list", "a", "b")
	local.fails("refused the login", "queue", "list", "--url", "http://management:wrong@"+local.Addr("http"))
	local.fails("cannot reach a node", "queue", "list", "--data-dir", t.TempDir())
}

package cli_test

import (
	"io"
	"net/http"
	"net/http/httptest"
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
	(&testNode{t: t}).fails("refused the login", "queue", "list", "--url", "http://management:wrong@"+local.Addr("http"))
	local.fails("cannot reach a node", "queue", "list", "--data-dir", t.TempDir())
}

func TestCommands_TakeUnitsAndNameTheFormOfAValue(t *testing.T) {
	n := startNode(t)
	n.fails("give a duration such as", "queue", "declare", "q", "--arg", "x-message-ttl=soon")
	n.fails("give a size such as", "policy", "set", "p", "^q", "max-length-bytes=1G")
	n.fails("give a whole number", "policy", "set", "p", "^q", "max-length=1k")
	contains(t, n.ok("queue", "declare", "q", "--arg", "x-message-ttl=90s", "--json").out, `"x-message-ttl": 90000`)
	contains(t, n.ok("queue", "declare", "s", "--type", "stream", "--arg", "x-max-age=7d", "--json").out, `"x-max-age": "7D"`)
	contains(t, n.ok("policy", "set", "p", "^q", "max-length-bytes=1GB", "--json").out, `"max-length-bytes": 1000000000`)
	contains(t, n.ok("policy", "set", "p", "^q", `{"expires":"1h"}`, "--json", "--yes").out, `"expires": 3600000`)
}

func TestCommands_SayThatTheBrokerIsRabbitMQ(t *testing.T) {
	rabbit := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/api/overview", "/api/whoami":
			_, _ = io.WriteString(w, `{"rabbitmq_version":"4.2.5","node":"rabbit@host","name":"guest"}`)
		case "/api/vhosts", "/api/queues//":
			_, _ = io.WriteString(w, `[{"name":"/"},{"name":"q"}]`)
		case "/api/queues///q":
			_, _ = io.WriteString(w, `{"name":"q","state":"running","messages":1}`)
		default:
			http.Error(w, `{"error":"Object Not Found","reason":"Not Found"}`, http.StatusNotFound)
		}
	}))
	defer rabbit.Close()
	n := &testNode{t: t, flags: []string{"--url", "http://guest:guest@" + rabbit.Listener.Addr().String()}}
	n.fails("is a RabbitMQ", "status")
	n.fails("is a RabbitMQ", "queue", "peek", "q")
}

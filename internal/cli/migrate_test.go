package cli_test

import (
	"net/http"
	"testing"
)

func TestMigrate_RefusesTheURLsOfTwoBrokers(t *testing.T) {
	for _, row := range []struct{ side, user string }{{"from", "guest"}, {"to", "guest"}, {"to", "powerless"}} {
		t.Run(row.side+" as "+row.user, func(t *testing.T) {
			t.Parallel()
			own, one, other := startNode(t), startNode(t), startNode(t)
			for _, n := range []*testNode{own, one, other} {
				n.queueWith("q", nil, "old\n")
			}
			one.ok("queue", "declare", "only-there")
			own.ok("queue", "declare", "only-here")
			other.api(http.MethodPut, "/api/users/powerless", object{"password": "guest", "tags": ""}, nil) // it can declare no queue
			before := own.definitions() + one.definitions() + other.definitions()
			r := own.fails("two different brokers", "migrate",
				"--"+row.side, "amqp://"+row.user+":guest@"+other.Addr("amqp"), "--"+row.side+"-http", "http://guest:guest@"+one.Addr("http"))
			if r.code != 78 {
				t.Errorf("exit code %d, want 78", r.code)
			}
			if after := own.definitions() + one.definitions() + other.definitions(); after != before {
				t.Errorf("the definitions have changed from\n%s\nto\n%s", before, after)
			}
			for _, n := range []*testNode{own, one, other} {
				n.wantBodies("%2F", "old")
			}
		})
	}
}

func TestMigrate_ReadsItsURLsFromVariables(t *testing.T) {
	own, old := startNode(t), startNode(t)
	old.queueWith("q", nil, "old\n")
	old.api(http.MethodPut, "/api/vhosts/!first", object{}, nil) // the user has no permissions there
	old.as("administrator")
	broker, api := "amqp://administrator:secret@"+old.Addr("amqp"), "http://administrator:secret@"+old.Addr("http")
	t.Setenv("AMQPD_MIGRATE_FROM", broker)
	t.Setenv("AMQPD_MIGRATE_FROM_HTTP", api)
	own.fails("--from is empty", "migrate", "--from", "")
	contains(t, own.ok("migrate").out, "Moved 1 messages")
	own.wantBodies("%2F", "old")

	t.Setenv("AMQPD_MIGRATE_TO_HTTP", api)
	own.fails("cannot be combined", "migrate")
	contains(t, own.ok("migrate", "--to", broker).out, "Moved 1 messages")
	old.wantBodies("%2F", "old")
}

package backup

import (
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"amqpd/test/internal/must"
	"amqpd/test/node"
)

func limitLength(n *node.Node, messages int) {
	n.Ask(http.MethodPut, "/api/policies/%2F/cap", fmt.Sprintf(`{"pattern":"^q$","definition":{"max-length":%d}}`, messages))
}

func statusOf(n *node.Node, path string) int {
	status, _ := n.Request(http.MethodGet, path, "")
	return status
}

func TestRestore_IntoALiveNodeKeepsItsChanges(t *testing.T) {
	n, file := amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	limitLength(n, 10)
	n.Ask(http.MethodPut, "/api/users/leaver", `{"password":"p","tags":"administrator"}`)
	fill(t, n, "q", nil, 0, 1)
	fill(t, n, "lost", nil, 3, 1)
	run(t, n, 0, args("backup", file))
	limitLength(n, 100)
	fill(t, n, "q", nil, 30, 1)
	n.Ask(http.MethodDelete, "/api/users/leaver", "")
	n.Ask(http.MethodDelete, "/api/queues/%2F/lost", "")

	run(t, n, 65, args("restore", file), "queue 'q' in vhost '/': max-length would be 10, with 30 messages", "--discard")
	run(t, n, 0, args("restore", "--append", "--dry-run", file), "1 queue", "would restore 3 messages")
	must.Equal(t, statusOf(n, "/api/queues/%2F/lost"), http.StatusNotFound)
	run(t, n, 0, args("restore", "--append", file), "keep    policy 'cap'", "user 'leaver' deleted")
	must.Equal(t, []int{ready(t, n, "q"), ready(t, n, "lost"), statusOf(n, "/api/users/leaver")}, []int{30, 3, http.StatusNotFound})
}

func TestRestore_RepeatedKeepsChangesAndBringsMessagesBack(t *testing.T) {
	from, to, file := amqpd.Start(t), amqpd.Start(t), filepath.Join(t.TempDir(), "backup")
	limitLength(from, 10)
	fill(t, from, "q", nil, 8, 1)
	fill(t, from, "empty", nil, 0, 1)
	run(t, from, 0, args("backup", file))
	run(t, to, 0, args("restore", file))
	to.Ask(http.MethodDelete, "/api/queues/%2F/q", "")
	to.Ask(http.MethodDelete, "/api/queues/%2F/empty", "")
	limitLength(to, 5)

	run(t, to, 65, args("restore", file), "max-length would be 5, with 8 messages")
	limitLength(to, 9)
	run(t, to, 0, args("restore", file), "keep    policy 'cap'", "queue 'empty' in vhost '/' deleted")
	must.Equal(t, []int{ready(t, to, "q"), statusOf(to, "/api/queues/%2F/empty")}, []int{8, http.StatusNotFound})
	run(t, to, 65, args("restore", "--append", "--again", file), "would exceed its max-length")
}

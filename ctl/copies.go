package ctl

import (
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// copyFailure puts a refusal to look at or change the copies of a queue into RabbitMQ's words.
func copyFailure(err error, classic string) error {
	switch {
	case refused(err, http.StatusNotFound):
		return errNoQueue
	case refused(err, http.StatusBadRequest) && strings.HasSuffix(err.Error(), "is not a quorum queue"):
		return errors.New(classic)
	}
	return err
}

// statusColumns are those of quorum_status, with the management API's names for them.
var statusColumns = [][2]string{
	{"Node Name", "Node Name"}, {"Raft State", "Raft State"}, {"Membership", "Membership"}, {"Log Index", "Last Log Index"},
	{"Commit Index", "Commit Index"}, {"Snapshot Index", "Snapshot Index"}, {"Term", "Term"}, {"Machine Version", "Machine Version"},
}

// copiesOf asks for the copies of the quorum queue that the first argument names.
func (c *call) copiesOf(classic string) (copies []object, err error) {
	err = c.get(path("queues", "quorum", c.vhost, c.args[0], "status"), &copies)
	return copies, copyFailure(err, classic)
}

// quorumStatus is rabbitmq-queues quorum_status.
func quorumStatus(c *call) error {
	c.banner("Status of quorum queue %s on node %s ...", c.args[0], c.node.Node)
	copies, err := c.copiesOf("Cannot get quorum status of a classic queue")
	if err != nil {
		return err
	}
	r := rows{}
	for _, col := range statusColumns {
		r.columns = append(r.columns, col[0])
	}
	for _, one := range copies {
		row := make([]any, len(statusColumns))
		for i, col := range statusColumns {
			row[i] = one[col[1]]
		}
		r.list = append(r.list, row)
	}
	return c.printAs("pretty_table", r)
}

// notMembers is RabbitMQ's refusal to add a copy and to delete one.
const notMembers = "Cannot add members to a classic queue"

// addMember is rabbitmq-queues add_member.
func addMember(c *call) error {
	c.banner("Adding a replica for queue %s on node %s...", c.args[0], c.args[1])
	return copyFailure(c.changeCopy(true, c.vhost, c.args[0], c.args[1]), notMembers)
}

// deleteMember is rabbitmq-queues delete_member.
func deleteMember(c *call) error {
	c.banner("Removing a replica of queue %s on node %s...", c.args[0], c.args[1])
	return copyFailure(c.changeCopy(false, c.vhost, c.args[0], c.args[1]), notMembers)
}

// changeCopy puts a copy of a quorum queue on a node, or takes it away.
func (c *call) changeCopy(add bool, vhost, queue, node string) error {
	method, what := http.MethodPost, "add"
	if !add {
		method, what = http.MethodDelete, "delete"
	}
	return c.node.do(c.ctx, method, path("queues", "quorum", vhost, queue, "replicas", what), object{"node": node}, nil)
}

// replicated is a queue with the nodes that have copies of it.
type replicated struct {
	Vhost, Name, Type, Node string
	Members                 []string // of a quorum queue
	Mirrors                 []string `json:"slave_nodes"` // of a classic one that is mirrored, perhaps none
}

// replicatedQueues are all queues of the cluster.
func (c *call) replicatedQueues() (list []replicated, err error) {
	err = c.get("/api/queues?columns=vhost,name,type,node,members,slave_nodes", &list)
	return list, err
}

// patterns are the regular expressions that choose queues.
func (c *call) patterns() (vhost, queue *regexp.Regexp, err error) {
	if vhost, err = regexp.Compile(c.text("vhost-pattern")); err == nil {
		queue, err = regexp.Compile(c.text("queue-pattern"))
	}
	if err != nil {
		err = fail(exitData, "%s", err)
	}
	return vhost, queue, err
}

// grow is rabbitmq-queues grow.
func grow(c *call) error {
	node, strategy := c.args[0], c.args[1]
	if strategy != "all" && strategy != "even" {
		return c.misused(fmt.Sprintf(`"strategy '%s' is not recognised."`, strategy))
	}
	vhost, queue, err := c.patterns()
	if err != nil {
		return err
	}
	c.banner("Growing %s quorum queues on %s...", strategy, node)
	return c.changeCopies(true, func(q *replicated) bool {
		return !slices.Contains(q.Members, node) && (strategy == "all" || len(q.Members)%2 == 0) &&
			vhost.MatchString(q.Vhost) && queue.MatchString(q.Name)
	})
}

// shrink is rabbitmq-queues shrink.
func shrink(c *call) error {
	c.banner("Shrinking quorum queues on %s...", c.args[0])
	return c.changeCopies(false, func(q *replicated) bool { return slices.Contains(q.Members, c.args[0]) })
}

// changeCopies puts copies of the chosen quorum queues on the node of the first argument, or takes
// them away, and lists what came of each.
func (c *call) changeCopies(add bool, chosen func(*replicated) bool) error {
	queues, err := c.replicatedQueues()
	if err != nil {
		return err
	}
	r := rows{columns: []string{"vhost", "name", "size", "result"}, whole: true}
	for i := range queues {
		q := &queues[i]
		if q.Type != "quorum" || !chosen(q) {
			continue
		}
		size, result := len(q.Members)-1, "ok"
		if add {
			size = len(q.Members) + 1
		}
		err := c.changeCopy(add, q.Vhost, q.Name, c.args[0])
		switch reason := (*refusal)(nil); {
		case errors.As(err, &reason):
			size, result = len(q.Members), "error: "+reason.reason
			if reason.reason == "last_node" {
				result = "error: the last node cannot be removed"
			}
		case err != nil:
			return err
		case c.flag("errors-only"):
			continue
		}
		r.list = append(r.list, []any{q.Vhost, q.Name, size, result})
	}
	return c.print(r)
}

// rebalance is rabbitmq-queues rebalance.
func rebalance(c *call) error {
	kind := c.args[0]
	if !slices.Contains([]string{"all", "classic", "quorum"}, kind) {
		return fail(exitUnavailable, "type %s is not supported. Try one of all, classic, quorum.", kind)
	}
	c.banner("Re-balancing leaders of %s queues...", kind)
	for _, flag := range []string{"vhost-pattern", "queue-pattern"} {
		if text := c.text(flag); text != "" && text != ".*" {
			return fail(exitUnavailable, "amqpd spreads all queues together; leave --%s out", flag)
		}
	}
	if err := c.post("/api/rebalance/queues", nil); err != nil {
		return err
	}
	nodes, err := c.nodes()
	if err != nil {
		return err
	}
	queues, err := c.replicatedQueues()
	if err != nil {
		return err
	}
	r := rows{columns: []string{"Node name", "Number of quorum queues", "Number of replicated classic queues"}}
	for _, n := range nodes {
		quorum, classic := 0, 0
		for i := range queues {
			switch q := &queues[i]; {
			case q.Node != n.Name:
			case q.Type == "quorum":
				quorum++
			case q.Mirrors != nil:
				classic++
			}
		}
		if n.Running {
			r.list = append(r.list, []any{n.Name, quorum, classic})
		}
	}
	return c.printAs("pretty_table", r)
}

// reclaimMemory is rabbitmq-queues reclaim_quorum_memory.
func reclaimMemory(c *call) error {
	c.banner("Will flush Raft WAL of quorum queue %s ...", c.args[0])
	_, err := c.copiesOf("This operation is not applicable to classic queues")
	return err
}

// peekPage is how many messages are read at once on the way to the one that is wanted, and
// peekOctets how much of its body is shown.
const (
	peekPage   = 500
	peekOctets = 64
)

// peek is rabbitmq-queues peek.
func peek(c *call) error {
	position, err := strconv.Atoi(c.args[1])
	if err != nil || position < 1 {
		return c.misused(`"position value must be a positive integer"`)
	}
	c.banner("Peeking at quorum queue %s at position %d on node %s ...", c.args[0], position, c.node.Node)
	for cursor := ""; ; {
		var page struct {
			Messages []object
			Cursor   string
		}
		where := fmt.Sprintf("%s?state=ready&encoding=base64&truncate=%d&limit=%d&cursor=%s", path("queues", c.vhost, c.args[0], "browse"), peekOctets, min(position, peekPage), cursor)
		err := c.get(where, &page)
		switch {
		case refused(err, http.StatusNotFound):
			return fail(exitUnavailable, "Target queue was not found in virtual host '%s'", c.vhost)
		case err != nil:
			return err
		case position <= len(page.Messages):
			return c.showMessage(page.Messages[position-1])
		case page.Cursor == "":
			return fail(exitUnavailable, "Target queue does not have a message at that position")
		}
		position, cursor = position-len(page.Messages), page.Cursor
	}
}

// showMessage prints a message that lies in a queue.
func (c *call) showMessage(m object) error {
	payload := "payload (max " + strconv.Itoa(peekOctets) + " bytes)"
	shown := object{
		"exchange": m["exchange"], "routing_keys": []any{m["routing_key"]}, "header.x-delivery-count": m["delivery_count"],
	}
	if octets, err := base64.StdEncoding.DecodeString(fmt.Sprint(m["payload"])); err == nil {
		shown[payload] = strings.ToValidUTF8(string(octets), "\ufffd") // the last letter may be cut
	}
	properties, _ := m["properties"].(map[string]any) // a list where there are none
	for name, value := range properties {
		if headers, is := value.(map[string]any); is && name == "headers" {
			for key, v := range headers {
				shown["header."+key] = v
			}
			continue
		}
		shown[name] = value
	}
	if c.structured() {
		return c.object(object{"message": shown, "result": "ok"})
	}
	r := rows{columns: []string{"keys", "values"}}
	for _, name := range slices.Sorted(maps.Keys(shown)) {
		value := shown[name]
		if several, is := value.([]any); is {
			value = strings.Join(texts(several), ", ")
		}
		r.list = append(r.list, []any{name, value})
	}
	return c.printAs("pretty_table", r)
}

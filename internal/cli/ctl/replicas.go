package ctl

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"amqpd/internal/api"
)

// replicaError converts an API error about a queue's replicas to RabbitMQ's text. classic is the text
// for a classic queue.
func replicaError(err error, classic string) error {
	switch {
	case hasStatus(err, http.StatusNotFound):
		return errNoQueue
	case hasStatus(err, http.StatusBadRequest) && strings.HasSuffix(err.Error(), api.NotQuorum):
		return errors.New(classic)
	}
	return err
}

// statusColumns maps the columns of quorum_status to their keys in the management API.
var statusColumns = [][2]string{
	{"Node Name", "Node Name"}, {"Raft State", "Raft State"}, {"Membership", "Membership"}, {"Log Index", "Last Log Index"},
	{"Commit Index", "Commit Index"}, {"Snapshot Index", "Snapshot Index"}, {"Term", "Term"}, {"Machine Version", "Machine Version"},
}

// replicasOf fetches the replicas of the quorum queue named by the first argument.
func (c *call) replicasOf(classic string) (replicas []object, err error) {
	err = c.get(path("queues", "quorum", c.vhost, c.args[0], "status"), &replicas)
	return replicas, replicaError(err, classic)
}

// quorumStatus implements rabbitmq-queues quorum_status.
func quorumStatus(c *call) error {
	c.banner("Status of quorum queue %s on node %s ...", c.args[0], c.node.Node)
	replicas, err := c.replicasOf("Cannot get quorum status of a classic queue")
	if err != nil {
		return err
	}
	r := rows{}
	for _, col := range statusColumns {
		r.columns = append(r.columns, col[0])
	}
	for _, one := range replicas {
		row := make([]any, len(statusColumns))
		for i, col := range statusColumns {
			row[i] = one[col[1]]
		}
		r.list = append(r.list, row)
	}
	return c.printAs("pretty_table", r)
}

// notMembers is RabbitMQ's error for both adding and deleting a member of a classic queue.
const notMembers = "Cannot add members to a classic queue"

// addMember implements rabbitmq-queues add_member.
func addMember(c *call) error {
	if c.wantsNonVoter() {
		return errMembership
	}
	c.banner("Adding a replica for queue %s on node %s...", c.args[0], c.args[1])
	return replicaError(c.changeReplica(true, c.vhost, c.args[0], c.args[1]), notMembers)
}

var errMembership = fail(exitUsage, "--membership must be promotable or voter: every replica counts once it is in sync")

// wantsNonVoter reports whether --membership asks for anything but a replica that will count.
func (c *call) wantsNonVoter() bool {
	return !slices.Contains([]string{"", "promotable", "voter"}, c.text("membership"))
}

// deleteMember implements rabbitmq-queues delete_member.
func deleteMember(c *call) error {
	c.banner("Removing a replica of queue %s on node %s...", c.args[0], c.args[1])
	return replicaError(c.changeReplica(false, c.vhost, c.args[0], c.args[1]), notMembers)
}

// replicatedKind returns the type of queue whose replicas the tool changes, and its name in a banner.
func (c *call) replicatedKind() (kind, plural string) {
	if c.command.in == streams || bits[c.tool] == streams {
		return "stream", "streams"
	}
	return "quorum", "quorum queues"
}

// changeReplica adds a replica of a quorum queue or a stream on a node, or removes it.
func (c *call) changeReplica(add bool, vhost, queue, node string) error {
	method, what := http.MethodPost, "add"
	if !add {
		method, what = http.MethodDelete, "delete"
	}
	where := path("queues", "quorum", vhost, queue, "replicas", what)
	if kind, _ := c.replicatedKind(); kind == "stream" {
		where = path("stream", vhost, queue, "replicas", what)
	}
	return c.node.do(c.ctx, method, where, object{"node": node}, nil)
}

// replicated is a queue with the nodes of its replicas.
type replicated struct {
	Vhost, Name, Type, Node string
	Members                 []string // of a quorum queue or a stream
	Mirrors                 []string `json:"slave_nodes"` // of a mirrored classic queue; may be empty
}

// replicatedQueues returns all queues of the cluster.
func (c *call) replicatedQueues() (list []replicated, err error) {
	err = c.get("/api/queues?columns=vhost,name,type,node,members,slave_nodes", &list)
	return list, err
}

// patterns returns the regular expressions that select queues.
func (c *call) patterns() (vhost, queue *regexp.Regexp, err error) {
	if vhost, err = regexp.Compile(c.text("vhost-pattern")); err == nil {
		queue, err = regexp.Compile(c.text("queue-pattern"))
	}
	if err != nil {
		err = fail(exitData, "%s", err)
	}
	return vhost, queue, err
}

// grow implements rabbitmq-queues grow.
func grow(c *call) error {
	if c.wantsNonVoter() {
		return errMembership
	}
	node, strategy := c.args[0], c.args[1]
	if strategy != "all" && strategy != "even" {
		return c.misused(fmt.Sprintf(`"strategy '%s' is not recognised."`, strategy))
	}
	vhost, queue, err := c.patterns()
	if err != nil {
		return err
	}
	_, plural := c.replicatedKind()
	c.banner("Growing %s %s on %s...", strategy, plural, node)
	return c.changeReplicas(true, func(q *replicated) bool {
		return !slices.Contains(q.Members, node) && (strategy == "all" || len(q.Members)%2 == 0) &&
			vhost.MatchString(q.Vhost) && queue.MatchString(q.Name)
	})
}

// growToCount implements rabbitmq-queues grow_to_count.
func growToCount(c *call) error {
	count, err := strconv.Atoi(c.args[0])
	even := slices.Contains(c.args, "even")
	if err != nil || count < 1 || len(c.args) == 2 && !even && c.args[1] != "all" {
		return c.misused(`"the count must be a positive integer, and the strategy all or even"`)
	}
	vhost, queue, err := c.patterns()
	if err != nil {
		return err
	}
	queues, err := c.replicatedQueues()
	if err != nil {
		return err
	}
	load, err := c.replicasByNode(queues)
	if err != nil {
		return err
	}
	c.banner("Growing quorum queues to %d replicas...", count)
	r := rows{columns: []string{"vhost", "name", "size", "result"}, blankIfEmpty: true}
	for _, q := range queues {
		if q.Type != "quorum" || len(q.Members) >= count || even && len(q.Members)%2 != 0 || !vhost.MatchString(q.Vhost) || !queue.MatchString(q.Name) {
			continue
		}
		if err := c.growQueue(&q, count, load); err != nil {
			r.list = append(r.list, []any{q.Vhost, q.Name, len(q.Members), "error: " + err.Error()})
		} else if !c.flag("errors-only") {
			r.list = append(r.list, []any{q.Vhost, q.Name, len(q.Members), "ok"})
		}
	}
	return c.print(r)
}

// replicasByNode counts the members of queues on each running node.
func (c *call) replicasByNode(queues []replicated) (map[string]int, error) {
	all, running := map[string]int{}, map[string]int{}
	for _, q := range queues {
		for _, node := range q.Members {
			all[node]++
		}
	}
	nodes, err := c.nodes()
	for _, n := range nodes {
		if n.Running {
			running[n.Name] = all[n.Name]
		}
	}
	return running, err
}

// growQueue adds members to q on the nodes with the least load. It passes over one that refuses, as a witness does.
func (c *call) growQueue(q *replicated, count int, load map[string]int) error {
	failure := errors.New("too few nodes are running")
	for _, node := range slices.SortedFunc(maps.Keys(load), func(a, b string) int { return cmp.Or(load[a]-load[b], cmp.Compare(a, b)) }) {
		if slices.Contains(q.Members, node) {
			continue
		}
		if err := c.changeReplica(true, q.Vhost, q.Name, node); err != nil {
			failure = err
			continue
		}
		load[node]++
		q.Members = append(q.Members, node)
		if len(q.Members) == count {
			return nil
		}
	}
	return failure
}

// transferLeadership implements transfer_leadership of rabbitmq-queues and rabbitmq-streams.
func transferLeadership(c *call) error {
	c.banner("Transferring the leadership of %s to node %s...", c.args[0], c.args[1])
	err := c.post(path("queues", c.vhost, c.args[0], "actions"), object{"action": "lead", "node": c.args[1]})
	if hasStatus(err, http.StatusNotFound) {
		return errNoQueue
	}
	return err
}

// shrink implements rabbitmq-queues shrink.
func shrink(c *call) error {
	_, plural := c.replicatedKind()
	c.banner("Shrinking %s on %s...", plural, c.args[0])
	return c.changeReplicas(false, func(q *replicated) bool { return slices.Contains(q.Members, c.args[0]) })
}

// changeReplicas adds or removes replicas of the chosen queues on the node named by the first
// argument, and prints the result for each queue.
func (c *call) changeReplicas(add bool, chosen func(*replicated) bool) error {
	queues, err := c.replicatedQueues()
	if err != nil {
		return err
	}
	r := rows{columns: []string{"vhost", "name", "size", "result"}, blankIfEmpty: true}
	kind, _ := c.replicatedKind()
	for i := range queues {
		q := &queues[i]
		if q.Type != kind || !chosen(q) {
			continue
		}
		size, result := len(q.Members)-1, "ok"
		if add {
			size = len(q.Members) + 1
		}
		err := c.changeReplica(add, q.Vhost, q.Name, c.args[0])
		switch reason := (*apiError)(nil); {
		case errors.As(err, &reason):
			size, result = len(q.Members), "error: "+reason.Reason
			if reason.Reason == "last_node" && kind == "stream" {
				result = "error: the last replica cannot be removed"
			} else if reason.Reason == "last_node" {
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

// rebalance implements rabbitmq-queues rebalance.
func rebalance(c *call) error {
	kind := c.args[0]
	if !slices.Contains([]string{"all", "classic", "quorum", "stream"}, kind) {
		return fail(exitUnavailable, "type %s is not supported. Try one of all, classic, quorum, stream.", kind)
	}
	c.banner("Re-balancing leaders of %s queues...", kind)
	query := url.Values{"type": {kind}}
	for flag, parameter := range map[string]string{"vhost-pattern": "vhost_pattern", "queue-pattern": "queue_pattern"} {
		if text := c.text(flag); text != "" && text != ".*" {
			query.Set(parameter, text)
		}
	}
	if err := c.post("/api/rebalance/queues?"+query.Encode(), nil); err != nil {
		return err
	}
	table, err := c.awaitLeaders(len(query) == 1 && kind == "all")
	if err != nil {
		return err
	}
	return c.printAs("pretty_table", table)
}

const (
	// rebalanceTimeout limits the wait for the leaders to move, unless --timeout is given.
	rebalanceTimeout = time.Minute
	// rebalanceQuiet is the time without a move after which the wait ends. The remaining leaders then wait for a replica to
	// catch up, which can take hours.
	rebalanceQuiet = 3 * time.Second
)

// awaitLeaders returns the table of leaders once they have moved, which they do in the background. The broker can say
// whether all queues are balanced. For a selection of queues, only a table that has stopped changing shows that.
func (c *call) awaitLeaders(allQueues bool) (table rows, err error) {
	balanced, changedAt := false, time.Now()
	err = c.wait(c.timeout(rebalanceTimeout), func() (bool, error) {
		balanced = c.leadersAreBalanced()
		now, err := c.leaderTable()
		if !reflect.DeepEqual(now, table) {
			table, changedAt = now, time.Now()
		}
		return (balanced && allQueues) || len(table.list) == 1 || time.Since(changedAt) >= rebalanceQuiet, err
	})
	if errors.Is(err, context.DeadlineExceeded) || (err == nil && allQueues && !balanced && len(table.list) > 1) {
		c.banner("Some leaders have not moved yet. If their new replicas are still catching up, run the command again later.")
		return table, nil
	}
	return table, err
}

// leadersAreBalanced reports whether another rebalance of all queues would leave each node with as many leaders as it has.
// It is false if the node cannot tell.
func (c *call) leadersAreBalanced() bool {
	var preview struct {
		Nodes []struct {
			Leaders int
			After   int `json:"leaders_after"`
		}
	}
	if err := c.get("/api/rebalance/queues/preview?limit=0", &preview); err != nil {
		return false
	}
	for _, n := range preview.Nodes {
		if n.Leaders != n.After {
			return false
		}
	}
	return true
}

// leaderTable counts the replicated queues that each running node leads.
func (c *call) leaderTable() (rows, error) {
	nodes, err := c.nodes()
	if err != nil {
		return rows{}, err
	}
	queues, err := c.replicatedQueues()
	if err != nil {
		return rows{}, err
	}
	r := rows{columns: []string{"Node name", "Number of quorum queues", "Number of replicated classic queues"}}
	hasStreams := slices.ContainsFunc(queues, func(q replicated) bool { return q.Type == "stream" })
	if hasStreams {
		r.columns = append(r.columns, "Number of streams")
	}
	for _, n := range nodes {
		quorum, classic, streams := 0, 0, 0
		for i := range queues {
			switch q := &queues[i]; {
			case q.Node != n.Name:
			case q.Type == "quorum":
				quorum++
			case q.Type == "stream":
				streams++
			case q.Mirrors != nil:
				classic++
			}
		}
		if n.Running {
			r.list = append(r.list, []any{n.Name, quorum, classic, streams}[:len(r.columns)])
		}
	}
	return r, nil
}

// reclaimMemory implements rabbitmq-queues reclaim_quorum_memory.
func reclaimMemory(c *call) error {
	c.banner("Will flush Raft WAL of quorum queue %s ...", c.args[0])
	_, err := c.replicasOf("This operation is not applicable to classic queues")
	return err
}

// peekPage is how many messages are fetched per request while seeking to the message, and peekBytes
// is how much of the body is shown.
const (
	peekPage  = 500
	peekBytes = 64
)

// peek implements rabbitmq-queues peek.
func peek(c *call) error {
	nth, err := strconv.Atoi(c.args[1])
	if err != nil || nth < 1 {
		return c.misused(`"position value must be a positive integer"`)
	}
	c.banner("Peeking at quorum queue %s at position %d on node %s ...", c.args[0], nth, c.node.Node)
	for cursor := ""; ; {
		var page struct {
			Messages []object
			Cursor   string
		}
		where := fmt.Sprintf("%s?state=ready&encoding=base64&truncate=%d&limit=%d&cursor=%s", path("queues", c.vhost, c.args[0], "browse"), peekBytes, min(nth, peekPage), cursor)
		err := c.get(where, &page)
		switch {
		case hasStatus(err, http.StatusNotFound):
			return fail(exitUnavailable, "Target queue was not found in virtual host '%s'", c.vhost)
		case err != nil:
			return err
		case nth <= len(page.Messages):
			return c.showMessage(page.Messages[nth-1])
		case page.Cursor == "":
			return fail(exitUnavailable, "Target queue does not have a message at that position")
		}
		nth, cursor = nth-len(page.Messages), page.Cursor
	}
}

// showMessage prints a queued message.
func (c *call) showMessage(m object) error {
	payload := "payload (max " + strconv.Itoa(peekBytes) + " bytes)"
	shown := object{
		"exchange": m["exchange"], "routing_keys": []any{m["routing_key"]}, "header.x-delivery-count": m["delivery_count"],
	}
	if body, err := base64.StdEncoding.DecodeString(fmt.Sprint(m["payload"])); err == nil {
		shown[payload] = strings.ToValidUTF8(string(body), "\ufffd") // the last character may be truncated
	}
	properties, _ := m["properties"].(map[string]any) // [] if there are none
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

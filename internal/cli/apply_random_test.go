package cli_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/plumbing/testseed"
)

// randomTopology returns a file from a small pool of names, so that files overlap, and the names of its objects.
func randomTopology(r *rand.Rand) (file string, names map[string]bool) {
	sections := map[string][]object{"queues": {}}
	add := func(section string, o object) { sections[section] = append(sections[section], o) }
	for i := range 3 {
		if r.IntN(2) == 0 {
			add("exchanges", object{"name": fmt.Sprint("x", i)})
		}
		if r.IntN(3) == 0 {
			add("policies", object{
				"name": fmt.Sprint("p", i), "pattern": fmt.Sprintf("^q[0-%d]", r.IntN(6)), "priority": r.IntN(3),
				"definition": object{"max-length": []int{1, 500, 900}[r.IntN(3)]},
			})
		}
	}
	for i := range 6 {
		if r.IntN(2) == 0 {
			continue
		}
		name := fmt.Sprint("q", i)
		arguments := []object{{}, {}, {"x-max-length": 2}, {"x-overflow": "reject-publish"}, {"x-message-ttl": 3_600_000}}[r.IntN(5)]
		add("queues", object{"name": name, "arguments": arguments, "type": []string{"classic", "quorum"}[i%2]})
		for _, x := range sections["exchanges"] {
			if r.IntN(2) == 0 {
				add("bindings", object{"source": x["name"], "destination": name, "destination_type": "queue", "routing_key": fmt.Sprint("k", r.IntN(2))})
			}
		}
	}
	names = map[string]bool{}
	for section, items := range sections {
		for _, item := range items {
			names[objectName(section, item)] = true
		}
	}
	text, _ := json.Marshal(sections)
	return string(text), names
}

// objectName names an object as a plan does.
func objectName(section string, o object) string {
	if section == "bindings" {
		return fmt.Sprintf("binding from %q to queue %q with key %q", o["source"], o["destination"], o["routing_key"])
	}
	return fmt.Sprintf("%s %q", map[string]string{"queues": "queue", "exchanges": "exchange", "policies": "policy"}[section], o["name"])
}

// objects returns the definition of each object by its name. It uses RabbitMQ's export, and no code of amqpd apply.
func (n *testNode) objects() map[string]string {
	var export struct{ Queues, Exchanges, Bindings, Policies []object }
	n.api(http.MethodGet, "/api/definitions/%2F", nil, &export)
	all := map[string]string{}
	for section, items := range map[string][]object{
		"queues": export.Queues, "exchanges": export.Exchanges, "bindings": export.Bindings, "policies": export.Policies,
	} {
		for _, item := range items {
			all[objectName(section, item)] = fmt.Sprint(item)
		}
	}
	return all
}

// differences returns the action that leads from one state to another, for each object that differs.
func differences(before, after map[string]string) map[string]string {
	actions := map[string]string{}
	for name := range before {
		if after[name] == "" {
			actions[name] = "delete"
		}
	}
	for name, definition := range after {
		if before[name] == "" {
			actions[name] = "add"
		} else if before[name] != definition {
			actions[name] = "change"
		}
	}
	return actions
}

// held returns how many messages each queue of the pool holds, in any state.
func (n *testNode) held() map[string]int {
	counts := map[string]int{}
	for name := range n.objects() {
		if queue, found := strings.CutPrefix(strings.TrimSuffix(name, `"`), `queue "`); found && queue != "steady" {
			var page struct{ Total int }
			n.api(http.MethodGet, "/api/queues/%2F/"+queue+"/browse?limit=1", nil, &page)
			counts[queue] = page.Total
		}
	}
	return counts
}

// publishSteadily publishes to amq.direct, with both keys on each message, until the returned function is called. That function
// fails the test unless the queue "steady" has every message.
func (n *testNode) publishSteadily(key, otherKey string) (stop func()) {
	conn, err := amqp.Dial("amqp://guest:guest@" + n.Addr("amqp"))
	if err != nil {
		n.t.Fatal(err)
	}
	ch, err := conn.Channel()
	if err == nil {
		err = ch.Confirm(false)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	var stopped atomic.Bool
	confirmed := make(chan int)
	go func() {
		count := 0
		for ; !stopped.Load(); count++ {
			confirm, err := ch.PublishWithDeferredConfirm("amq.direct", key, false, false, amqp.Publishing{Headers: amqp.Table{"CC": []any{otherKey}}})
			if err != nil || !confirm.Wait() {
				n.t.Errorf("message %d was not confirmed: %v", count, err)
				break
			}
		}
		confirmed <- count
	}()
	return func() {
		defer conn.Close()
		stopped.Store(true)
		count := <-confirmed
		q, err := ch.QueueDeclarePassive("steady", true, false, false, false, nil)
		if err != nil || q.Messages != count || count == 0 {
			n.t.Errorf("the queue has %d of %d messages: %v", q.Messages, count, err)
		}
	}
}

const steadyFile = "queues: [{name: steady}]\nbindings: [{source: amq.direct, destination: steady, routing_key: %s}]\n"

func TestApply_APublisherLosesNothingWhileItsBindingIsReplaced(t *testing.T) {
	n := startNode(t)
	n.applies(fmt.Sprintf(steadyFile, "old"), "a")
	defer n.publishSteadily("old", "new")()
	for range 10 {
		for _, key := range []string{"new", "old"} {
			contains(t, n.applies(fmt.Sprintf(steadyFile, key), "a", "--prune", "--yes"), "1 added, 0 changed, 1 deleted")
		}
	}
}

// changeByHand does what people and applications do between two runs.
func (n *testNode) changeByHand(r *rand.Rand) {
	queue, exchange := fmt.Sprint("q", 2*r.IntN(4)), fmt.Sprint("x", r.IntN(4))
	for _, line := range []string{
		"queue declare " + queue, "queue delete --yes " + queue, "exchange declare --type direct " + exchange,
		"exchange bind " + exchange + " " + queue + " hand", "exchange unbind --yes " + exchange + " " + queue + " hand", "policy delete --yes p0",
	} {
		if r.IntN(4) == 0 {
			n.run("", strings.Fields(line)...) // the object may be missing, or exist already
		}
	}
	for range 6 {
		n.run("", "publish", fmt.Sprint("q", r.IntN(12)), "m")
	}
}

func TestApply_RandomFilesUnderTwoNames(t *testing.T) {
	n, r := startNode(t), testseed.New()
	team := n.as("policymaker")
	n.applies(fmt.Sprintf(steadyFile, "old"), "steady")
	defer n.publishSteadily("old", "new")()
	applied := map[string]map[string]bool{"a": {}, "b": {}} // what each name has ever had in a file, and still exists
	latest, seen := map[string]map[string]bool{}, map[string]int{}
	for round := range 120 {
		n.changeByHand(r)
		name, other := []string{"a", "b"}[round%2], []string{"b", "a"}[round%2]
		file, names := randomTopology(r)
		flags, discards := []string{"--yes", "--json", fmt.Sprint("--prune=", r.IntN(4) > 0)}, r.IntN(2) == 0
		before, held := n.objects(), n.held()
		var plan struct {
			Steps        []struct{ Action, Object string }
			NeedsDiscard bool `json:"needs_discard"`
		}
		if err := json.Unmarshal([]byte(team.apply(file, name, append(flags, "--dry-run")...).out), &plan); err != nil {
			t.Fatalf("round %d: %s", round, team.applies(file, name, append(flags, "--dry-run")...))
		}
		if plan.NeedsDiscard && !discards {
			team.refuses("--discard", file, name, flags...)
			seen["refusal"]++
			continue
		}
		team.applies(file, name, append(flags, fmt.Sprint("--discard=", discards))...)
		after, planned := n.objects(), map[string]string{}
		for _, s := range plan.Steps {
			planned[s.Object] = s.Action
			seen[s.Action]++
			if s.Action == "delete" && (!applied[name][s.Object] || latest[other][s.Object] || names[s.Object]) {
				t.Fatalf("round %d: %s has deleted the %s", round, name, s.Object)
			}
			if s.Action == "delete" {
				delete(applied[name], s.Object)
			}
		}
		if happened := differences(before, after); !maps.Equal(happened, planned) {
			t.Fatalf("round %d: the plan was %v, but this happened: %v", round, planned, happened)
		}
		for object := range names {
			if after[object] == "" {
				t.Fatalf("round %d: the %s is missing", round, object)
			}
		}
		now := n.held()
		for queue, count := range held {
			if now[queue] < count && !plan.NeedsDiscard {
				t.Fatalf("round %d: %s went from %d to %d messages without a warning: %v", round, queue, count, now[queue], planned)
			}
		}
		maps.Copy(applied[name], names)
		latest[name] = names
		contains(t, team.apply(file, name, append(flags, "--check")...).out, `"steps": []`) // the other name's policy may be a conflict
		team.applies(file, name, flags...)
		if again := differences(after, n.objects()); len(again) > 0 {
			t.Fatalf("round %d: a second run has changed %v", round, again)
		}
	}
	if len(seen) != 4 {
		t.Errorf("the rounds had only %v", seen)
	}
}

// A command that is killed sends no further request, and its last request may or may not have taken effect. A proxy does the
// same to a random request of each run.
func TestApply_AnInterruptedRunIsRepeated(t *testing.T) {
	n, r := startNode(t), testseed.New()
	n.as("policymaker")
	var left atomic.Int64
	node := silentProxy(n.Addr("http"))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		switch remaining := left.Add(-1); {
		case remaining > 0:
			node.ServeHTTP(w, request)
			return
		case remaining == 0:
			node.ServeHTTP(httptest.NewRecorder(), request)
		}
		panic(http.ErrAbortHandler)
	}))
	defer proxy.Close()
	doomed := *n
	doomed.flags = []string{"--url", "http://policymaker:secret@" + proxy.Listener.Addr().String()}
	interrupted := 0
	for round := range 60 {
		file, names := randomTopology(r)
		left.Store(1 + r.Int64N(25))
		if strings.Contains(doomed.apply(file, "a", "--prune", "--yes", "--discard").errOut, "stopped after") {
			interrupted++
		}
		if round%2 == 0 { // the file changes before the next run, which must still find what the interrupted run has created
			file, names = randomTopology(r)
		}
		n.applies(file, "a", "--prune", "--yes", "--discard")
		n.applies(file, "a", "--prune", "--check")
		if has, want := slices.Sorted(maps.Keys(n.objects())), slices.Sorted(maps.Keys(names)); !slices.Equal(has, want) {
			t.Fatalf("round %d: the broker has %q, want %q", round, has, want)
		}
	}
	if interrupted == 0 {
		t.Error("no run was interrupted between its changes")
	}
}

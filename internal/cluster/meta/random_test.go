package meta

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"amqpd/amqp"
	"amqpd/internal/policy"

	"pgregory.net/rapid"
)

// oneOf picks uniformly. rapid.SampledFrom favours the front of a list so strongly that most sequences
// would do little.
func oneOf[T any](list []T) *rapid.Generator[T] {
	return rapid.Custom(func(t *rapid.T) T {
		n := 0
		for range 8 {
			n <<= 1
			if rapid.Bool().Draw(t, "bit") {
				n |= 1
			}
		}
		return list[n%len(list)]
	})
}

// There are few names, so that commands collide.
var (
	anyVhost       = oneOf([]string{"/", "/", "/", "v"})
	rarelyRoot     = oneOf([]string{"v", "v", "v", "v", "v", "v", "v", "/"}) // so that most objects survive
	rarelyHome     = oneOf([]string{"n1", "n3", "n3", "n3"})
	anyUser        = oneOf([]string{"guest", "u/1"})
	anyExchange    = oneOf([]string{"x1", "x2", "x3", "x1", "x2", "x3", "x4", "x1", "x2", "amq.direct", ""})
	anyQueue       = oneOf([]string{"q1", "q2", "q1", "q2", "q 3%"})
	anyDestination = oneOf([]string{"queue", "exchange", "queue", "exchange", "queue", "exchange", "nonsense"})
	anyKey         = oneOf([]string{"", "a", "a.#"})
	anyName        = oneOf([]string{"n1", "n2"})
	anyText        = oneOf([]string{"", ".*", "^x"})
	anyArguments   = oneOf([]amqp.Table{
		nil,
		{{Key: "a", Value: amqp.Long(1)}},
		{{Key: "a", Value: amqp.Int32(1)}},
		{{Key: "a", Value: amqp.Long(1)}, {Key: "b", Value: amqp.LongStr("s")}},
		{{Key: "b", Value: amqp.LongStr("s")}, {Key: "a", Value: amqp.Long(1)}},
	})
	anyDefinition = oneOf([]policy.Definition{
		{"max-length": int64(5)},
		{"ha-mode": "nodes", "ha-params": []any{"n1", "n2"}},
		{"x": map[string]any{"y": []any{nil, true, false, 1.5, int64(-3), ""}}},
	})
)

func anyLimit(t *rapid.T) Limit {
	return Limit{
		oneOf([]string{MaxQueues, MaxConnections}).Draw(t, "limit"),
		rapid.Int64Range(-1, 4).Draw(t, "value"),
	}
}

func anyBinding(t *rapid.T) Binding {
	b := Binding{Vhost: anyVhost.Draw(t, "vhost"), Source: anyExchange.Draw(t, "source")}
	switch b.DestinationType = anyDestination.Draw(t, "type"); b.DestinationType {
	case "exchange":
		b.Destination = anyExchange.Draw(t, "to")
	default:
		b.Destination = anyQueue.Draw(t, "to")
	}
	b.Key = anyKey.Draw(t, "key")
	b.Arguments = anyArguments.Draw(t, "arguments")
	return b
}

func anyPolicy(t *rapid.T) Policy {
	return Policy{
		Vhost: anyVhost.Draw(t, "vhost"), Name: anyName.Draw(t, "name"), Pattern: anyText.Draw(t, "pattern"),
		ApplyTo: "all", Priority: rapid.IntRange(-1, 1).Draw(t, "priority"), Definition: anyDefinition.Draw(t, "definition"),
	}
}

// makers has a generator for each kind of command, by its index in commands.
var makers = map[int]func(t *rapid.T) Command{
	1: func(t *rapid.T) Command {
		return PutVhost{Vhost{
			Name: anyVhost.Draw(t, "vhost"), Description: anyText.Draw(t, "description"),
			Tags: []string{"a", "b"}, Tracing: rapid.Bool().Draw(t, "tracing"), Limits: []Limit{{"ignored", 1}},
		}}
	},
	2: func(t *rapid.T) Command { return DeleteVhost{rarelyRoot.Draw(t, "vhost")} },
	48: func(t *rapid.T) Command {
		return ProtectVhost{anyVhost.Draw(t, "vhost"), rapid.Bool().Draw(t, "protected")}
	},
	3: func(t *rapid.T) Command {
		return PutUser{User{Name: anyUser.Draw(t, "user"), PasswordHash: anyText.Draw(t, "hash"), Tags: []string{"t"}}}
	},
	4: func(t *rapid.T) Command { return DeleteUser{anyUser.Draw(t, "user")} },
	5: func(t *rapid.T) Command {
		return PutPermission{Permission{
			User: anyUser.Draw(t, "user"), Vhost: anyVhost.Draw(t, "vhost"), Read: anyText.Draw(t, "read"),
		}}
	},
	6: func(t *rapid.T) Command {
		return DeletePermission{anyUser.Draw(t, "user"), anyVhost.Draw(t, "vhost")}
	},
	7: func(t *rapid.T) Command {
		return PutTopicPermission{TopicPermission{
			User: anyUser.Draw(t, "user"), Vhost: anyVhost.Draw(t, "vhost"),
			Exchange: anyExchange.Draw(t, "exchange"), Write: anyText.Draw(t, "write"),
		}}
	},
	8: func(t *rapid.T) Command {
		return DeleteTopicPermission{
			anyUser.Draw(t, "user"), anyVhost.Draw(t, "vhost"),
			anyExchange.Draw(t, "exchange"), rapid.Bool().Draw(t, "all"),
		}
	},
	9: func(t *rapid.T) Command {
		return PutExchange{Exchange: Exchange{
			Vhost: anyVhost.Draw(t, "vhost"), Name: anyExchange.Draw(t, "exchange"), Type: "topic",
			Durable: rapid.Bool().Draw(t, "durable"), AutoDelete: rapid.Bool().Draw(t, "auto-delete"),
			Arguments: anyArguments.Draw(t, "arguments"),
		}}
	},
	10: func(t *rapid.T) Command {
		return DeleteExchange{anyVhost.Draw(t, "vhost"), anyExchange.Draw(t, "exchange"), rapid.Bool().Draw(t, "if unused")}
	},
	11: func(t *rapid.T) Command {
		return PutQueue{Queue: Queue{
			ID: 77, Vhost: anyVhost.Draw(t, "vhost"), Name: anyQueue.Draw(t, "queue"),
			Durable: rapid.Bool().Draw(t, "durable"), Exclusive: rapid.Bool().Draw(t, "exclusive"),
			Kind: "classic", Home: anyName.Draw(t, "home"), Arguments: anyArguments.Draw(t, "arguments"),
		}}
	},
	12: func(t *rapid.T) Command {
		return DeleteQueue{
			anyVhost.Draw(t, "vhost"), anyQueue.Draw(t, "queue"),
			oneOf([]uint64{0, 0, 0, 1, 2, 3, 4}).Draw(t, "id"),
		}
	},
	13: func(t *rapid.T) Command { return DeleteTransient{rarelyHome.Draw(t, "home")} },
	14: func(t *rapid.T) Command { return Bind{anyBinding(t)} },
	15: func(t *rapid.T) Command { return Unbind{anyBinding(t)} },
	16: func(t *rapid.T) Command { return PutPolicy{anyPolicy(t), rapid.Bool().Draw(t, "operator")} },
	17: func(t *rapid.T) Command {
		return DeletePolicy{anyVhost.Draw(t, "vhost"), anyName.Draw(t, "name"), rapid.Bool().Draw(t, "operator")}
	},
	18: func(t *rapid.T) Command {
		component := oneOf([]string{"shovel", "federation-upstream", "policy"}).Draw(t, "component")
		return PutParameter{Parameter{
			anyVhost.Draw(t, "vhost"), component, anyName.Draw(t, "name"), json.RawMessage(`{"a":1}`),
		}}
	},
	19: func(t *rapid.T) Command {
		return DeleteParameter{anyVhost.Draw(t, "vhost"), "shovel", anyName.Draw(t, "name")}
	},
	20: func(t *rapid.T) Command {
		return PutGlobalParameter{GlobalParameter{anyName.Draw(t, "name"), json.RawMessage(`5`)}}
	},
	21: func(t *rapid.T) Command { return DeleteGlobalParameter{anyName.Draw(t, "name")} },
	22: func(t *rapid.T) Command { return PutVhostLimit{anyVhost.Draw(t, "vhost"), anyLimit(t)} },
	23: func(t *rapid.T) Command {
		return DeleteVhostLimit{anyVhost.Draw(t, "vhost"), oneOf([]string{"", MaxQueues}).Draw(t, "limit")}
	},
	24: func(t *rapid.T) Command { return PutUserLimit{anyUser.Draw(t, "user"), anyLimit(t)} },
	25: func(t *rapid.T) Command {
		return DeleteUserLimit{anyUser.Draw(t, "user"), oneOf([]string{"", MaxConnections}).Draw(t, "limit")}
	},
	38: func(t *rapid.T) Command { return AdoptQueues{rarelyHome.Draw(t, "home")} },
	39: func(t *rapid.T) Command {
		return SetQueueArguments{
			anyVhost.Draw(t, "vhost"), anyQueue.Draw(t, "queue"), oneOf([]uint64{0, 0, 0, 1, 2, 3, 4}).Draw(t, "id"),
			anyArguments.Draw(t, "had"), anyArguments.Draw(t, "set"), oneOf([][]string{nil, {"a"}}).Draw(t, "remove"),
		}
	},
	40: func(t *rapid.T) Command {
		return DeleteQueues{rapid.SliceOfN(rapid.Uint64Range(1, 9), 0, 3).Draw(t, "ids")}
	},
	44: func(t *rapid.T) Command {
		id := rapid.Uint64Range(1, 30).Draw(t, "id")
		return RecoverQueues{anyVhost.Draw(t, "vhost"), rarelyHome.Draw(t, "home"), []uint64{id, id + 2}, id + 3}
	},
	50: func(t *rapid.T) Command {
		return RecoverStream{anyVhost.Draw(t, "vhost"), anyNode.Draw(t, "home"), rapid.Uint64Range(1, 30).Draw(t, "id"), 5, 1}
	},
	51: func(t *rapid.T) Command { return BindLongKey{anyBinding(t)} },
}

var (
	anyNode    = oneOf([]string{"n1", "n2", "n3", "n4", "n5"})
	anyProcess = oneOf([]uint64{1, 1, 1, 2, 3})
	anyNumber  = rapid.Uint8Range(0, 6)
	anyVersion = rapid.Uint64Range(1, 9)
)

// placers generates the commands about nodes and placements.
var placers = map[int]func(t *rapid.T) Command{
	28: func(t *rapid.T) Command {
		id := anyNode.Draw(t, "node")
		return RegisterNode{
			ID: id, Name: oneOf([]string{id, id, id, id, "n1"}).Draw(t, "name"), Process: anyProcess.Draw(t, "process"),
			Witness: id == "n5", Lost: rapid.Bool().Draw(t, "lost"),
		}
	},
	29: func(t *rapid.T) Command { return FenceNode{anyNode.Draw(t, "node"), anyProcess.Draw(t, "process")} },
	52: func(t *rapid.T) Command { return AssignLinks{[]Link{anyLink(t), anyLink(t)}} },
	53: func(t *rapid.T) Command { return ReleaseLinks{[]Link{anyLink(t)}} },
	54: func(t *rapid.T) Command {
		return FinishLink{anyLink(t), Parameter{"/", "shovel", anyName.Draw(t, "name"), json.RawMessage(`{"a":1}`)}}
	},
	62: func(t *rapid.T) Command { return PauseShovel{"/", anyName.Draw(t, "name"), false} },         // the model has no marks
	63: func(t *rapid.T) Command { return Expect{Key: "policy/nowhere/" + anyName.Draw(t, "name")} }, // the model has no sums
	55: func(*rapid.T) Command { return AddDelayQueues{} },
	58: func(t *rapid.T) Command { return LeaveNode{anyNode.Draw(t, "node")} },
	59: func(t *rapid.T) Command {
		return EndQueues{Ends: []QueueEnd{{Queue: rapid.Uint64Range(1, 9).Draw(t, "id"), Epoch: rapid.Uint32Range(1, 2).Draw(t, "epoch")}}}
	},
	60: func(t *rapid.T) Command { return LeaveKeepingMin{anyNode.Draw(t, "node")} },
	57: func(t *rapid.T) Command {
		id := anyNode.Draw(t, "node")
		return RegisterOutdated{RegisterNode{ID: id, Name: id, Process: anyProcess.Draw(t, "process"), Witness: id == "n5", Lost: true}}
	},
	56: func(t *rapid.T) Command {
		return SetZone{anyNode.Draw(t, "node"), oneOf([]string{"", "x", "y"}).Draw(t, "zone")}
	},
	45: func(t *rapid.T) Command { return SuspendNode{anyNode.Draw(t, "node"), anyProcess.Draw(t, "process")} },
	46: func(t *rapid.T) Command {
		return ExpireNode{anyNode.Draw(t, "node"), anyProcess.Draw(t, "process"), rapid.Uint64Range(0, 3).Draw(t, "queue")}
	},
	49: func(t *rapid.T) Command {
		return LoseReplicas{anyNode.Draw(t, "node"), rapid.SliceOfN(rapid.Uint64Range(0, 5), 1, 3).Draw(t, "streams")}
	},
	47: func(t *rapid.T) Command {
		return RestartCluster{anyNode.Draw(t, "node"), anyProcess.Draw(t, "process")}
	},
	30: func(t *rapid.T) Command { return ReplaceNode{anyNode.Draw(t, "node")} },
	31: func(t *rapid.T) Command {
		return DrainNode{anyNode.Draw(t, "node"), rapid.Bool().Draw(t, "draining"), rapid.Bool().Draw(t, "leaving")}
	},
	32: func(t *rapid.T) Command { return ForgetNode{anyNode.Draw(t, "node"), rapid.Bool().Draw(t, "queues")} },
	33: func(t *rapid.T) Command {
		return SetInSync{[]InSyncChange{{
			Queue: anyVersion.Draw(t, "queue"), Epoch: uint32(anyVersion.Draw(t, "epoch")), Version: anyVersion.Draw(t, "version"),
			InSync: Nodes(anyNumber.Draw(t, "a"), anyNumber.Draw(t, "b"), anyNumber.Draw(t, "c")), Added: anyProcess.Draw(t, "added"),
		}}}
	},
	34: func(t *rapid.T) Command {
		return MoveLead{[]LeadMove{{
			Queue: anyVersion.Draw(t, "queue"), Epoch: uint32(anyVersion.Draw(t, "epoch")), Version: anyVersion.Draw(t, "version"),
			To: anyNumber.Draw(t, "to"),
		}}}
	},
	35: func(t *rapid.T) Command { return ForceLead{"/", anyQueue.Draw(t, "queue"), 0, anyNode.Draw(t, "to")} },
	36: func(t *rapid.T) Command {
		return PlaceQueue{"/", anyQueue.Draw(t, "queue"), 0, []string{anyNode.Draw(t, "one"), anyNode.Draw(t, "other")}}
	},
	42: func(t *rapid.T) Command {
		return SyncQueue{"/", anyQueue.Draw(t, "queue"), 0, rapid.Bool().Draw(t, "cancel"), Found{}}
	},
	61: func(t *rapid.T) Command {
		return MirrorQueues{rapid.Uint8Range(0, 4).Draw(t, "copies"), rapid.SliceOfN(rapid.Uint64Range(1, 20), 1, 8).Draw(t, "queues")}
	},
	43: func(*rapid.T) Command { return AimQueues{Vhost: "/"} }, // TestRandomCommands fills in the pending aims
}

func init() { // in init, to avoid an initialization cycle
	for row, make := range placers {
		makers[row] = make
	}
	several := func(t *rapid.T) []Command {
		return []Command{anyCommand(t, batchable), anyCommand(t, batchable), anyCommand(t, batchable)}
	}
	makers[26] = func(t *rapid.T) Command { return Batch{several(t)} }
	makers[41] = func(*rapid.T) Command { return SpreadQueues{} }
	makers[37] = func(t *rapid.T) Command { return Merge{several(t)} }
}

// Command indexes, weighted towards commands that create objects.
var (
	batchable = []int{
		14, 11, 9, 14, 14, 15, 12, 10, 11, 9, 14, 14, 15, 12, 14, 14, 11, 9, 14, 14, 14, 14,
		16, 5, 7, 18, 22, 24, 20, 3, 1, 13, 6, 8, 17, 19, 21, 23, 25, 39, 39, 40, 4, 2, 48,
	}
	allRows = append(slices.Clone(batchable), 26, 37, 38, 28, 28, 28, 28, 28, 29, 29, 30, 31, 32, 33, 34, 35, 36, 41, 42, 43, 43, 44, 45, 45, 46, 46, 47, 49, 50, 51, 52, 52, 53, 54, 55, 56, 56, 57, 58, 59, 60, 61, 62, 63)
)

// populated builds the initial state for the random commands.
var populated = []Command{
	PutVhost{Vhost{Name: "v"}},
	PutUser{User{Name: "u/1"}},
	PutExchange{Exchange: Exchange{Vhost: "/", Name: "x1", Type: "topic", AutoDelete: true}},
	PutExchange{Exchange: Exchange{Vhost: "/", Name: "x2", Type: "topic", AutoDelete: true, Durable: true}},
	PutExchange{Exchange: Exchange{Vhost: "/", Name: "x3", Type: "topic", Durable: true}},
	PutQueue{Queue: Queue{Vhost: "/", Name: "q1", Durable: true, Kind: "classic"}},
	PutQueue{Queue: Queue{Vhost: "/", Name: "q2", Kind: "classic"}},
}

func anyCommand(t *rapid.T, rows []int) Command {
	return makers[oneOf(rows).Draw(t, "row")](t)
}

func TestMakersCoverEveryCommand(t *testing.T) {
	for row, c := range commands {
		if c != nil && (makers[row] == nil || !slices.Contains(allRows, row)) {
			t.Errorf("no test makes %T", c)
		}
	}
}

func sentinelOf(err error) error {
	for _, s := range Reasons() {
		if errors.Is(err, s) {
			return s
		}
	}
	return err
}

// TestRandomCommands compares the state with the model after every command. At the end it compares all
// ways of storing the state with each other.
func TestRandomCommands(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		state, simple, stored := New(), &model{}, map[string][]byte{}
		twin := New()
		commands := append(First("c", "id", "", HashSHA256), populated...)
		var bound []Binding
		for range 150 {
			c := anyCommand(t, allRows)
			switch bind := c.(type) {
			case Bind:
				bound = append(bound, bind.Binding)
			case Unbind: // unbinding a missing binding is rarely interesting
				if len(bound) > 0 {
					c = Unbind{oneOf(bound).Draw(t, "bound")}
				}
			}
			commands = append(commands, c)
		}
		for _, c := range commands {
			switch made := c.(type) {
			case ForgetNode: // the last node cannot be forgotten, since a member must propose it
				if nodes := slices.Collect(state.View().Nodes()); len(nodes) == 1 && nodes[0].ID == made.ID {
					continue
				}
			case PutQueue, SyncQueue: // some proposers have a stale policy match
				if rapid.Bool().Draw(t, "informed") {
					c = withFound(state.View(), c)
				}
			case AimQueues:
				if due := aims(state.View(), 1); len(due) > 0 {
					c = oneOf(due).Draw(t, "due")
				}
			}
			step(t, state, simple, stored, c)
			decoded, err := Decode(Encode(c))
			if err != nil {
				t.Fatalf("decode %+v: %v", c, err)
			}
			if _, err := twin.Apply(decoded); err != nil {
				continue // same as for the other state; see the listings
			}
		}
		checkStored(t, state, stored)
		checkReload(t, state, (*View).DumpAll)
		if a, b := dump(t, state, (*View).DumpAll), dump(t, twin, (*View).DumpAll); !slices.Equal(a, b) {
			t.Fatalf("a state that was sent encoded commands differs:\n%q\n%q", a, b)
		}
	})
}

// TestRandomPlacements checks the placements under node commands alone, with new queues of every kind in between.
// Among all commands, states such as "every staying node is down" are too rare to be reached in each run.
func TestRandomPlacements(t *testing.T) {
	rows := []int{28, 28, 29, 29, 29, 58, 60, 58, 45, 30, 31, 32, 33, 34, 35, 36, 41, 42, 44, 46, 47, 49, 50, 56, 57}
	policies := []policy.Definition{
		{"ha-mode": "all"},
		{"ha-mode": "exactly", "ha-params": int64(2)},
		{"ha-mode": "nodes", "ha-params": []any{"n1", "n2"}},
	}
	rapid.Check(t, func(t *rapid.T) {
		state := New()
		run := func(c Command) error {
			before := state.View()
			result, err := state.Apply(withFound(before, c))
			checkPlacements(t, before, state.View(), &result, c)
			return err
		}
		must := func(c Command) {
			err := run(c)
			if err != nil {
				t.Fatalf("%T: %v", c, err)
			}
		}
		must(PutVhost{Vhost{Name: "/"}})
		must(mirror("[13579]$", oneOf(policies).Draw(t, "policy")))
		for _, id := range []string{"n1", "n2", "n3"} {
			must(RegisterNode{ID: id, Name: id, Process: 1})
		}
		for i := range 40 {
			must(PutQueue{Queue: Queue{
				Vhost: "/", Name: fmt.Sprint("q", i), Durable: true, Home: anyNode.Draw(t, "home"),
				Kind: oneOf([]string{"classic", "quorum", "stream"}).Draw(t, "kind"),
			}})
			c := anyCommand(t, rows)
			_, forgets := c.(ForgetNode)
			if !forgets || count(state.View().Nodes()) > 1 {
				_ = run(c) // a refusal must keep the invariants too
			}
		}
	})
}

func step(t *rapid.T, state *State, simple *model, stored map[string][]byte, c Command) {
	before := state.View()
	result, err := state.Apply(c)
	wanted := sentinelOf(err)
	if finish, is := c.(FinishLink); is && err == nil {
		wanted = simple.apply(finish.deletion())
	}
	if placers[int(commandKinds[reflect.TypeOf(c)])] != nil {
		simple.follow(state.View(), &result, c)
	} else {
		wanted = simple.apply(c)
	}
	if sentinelOf(err) != wanted {
		t.Fatalf("%T %+v: error %v, the model says %v", c, c, err, wanted)
	}
	listing, bad := state.View().listing()
	if bad != nil {
		t.Fatalf("after %T %+v: %v", c, c, bad)
	}
	if model := simple.listing(); !slices.Equal(listing, model) {
		t.Fatalf("after %T %+v:\nstate %q\nmodel %q", c, c, listing, model)
	}
	for _, change := range result.Changes {
		if change.Value == nil {
			delete(stored, change.Key)
		} else {
			stored[change.Key] = change.Value
		}
	}
	checkLists(t, before, state.View(), &result, c)
	checkPlacements(t, before, state.View(), &result, c)
	if err == nil {
		checkDiff(t, before, state.View(), &result, c)
	}
}

// checkLists compares a result's Added and Removed with the actual differences.
func checkLists(t *rapid.T, before, after *View, r *Result, c Command) {
	old, now := objectLines(before), objectLines(after)
	added, removed := linesOf(&r.Added), linesOf(&r.Removed)
	if nested(c) {
		// An object that is added and removed within one batch is in both lists.
		added, removed = difference(added, removed), difference(removed, added)
	}
	if want := difference(now, old); !slices.Equal(added, want) {
		t.Fatalf("%T %+v: added %q, not %q", c, c, added, want)
	}
	if want := difference(old, now); !slices.Equal(removed, want) {
		t.Fatalf("%T %+v: removed %q, not %q", c, c, removed, want)
	}
}

func linesOf(o *Objects) []string {
	var lines []string
	for _, name := range o.Vhosts {
		lines = append(lines, "vhost "+name)
	}
	for _, name := range o.Users {
		lines = append(lines, "user "+name)
	}
	for _, x := range o.Exchanges {
		lines = append(lines, line("exchange", *x))
	}
	for _, q := range o.Queues {
		same := *q
		same.Arguments, same.Home = nil, "" // these can change without making it a different queue
		lines = append(lines, line("queue", same))
	}
	for _, b := range o.Bindings {
		lines = append(lines, bindingLine(b))
	}
	slices.Sort(lines)
	return lines
}

func objectLines(v *View) []string {
	o := &Objects{}
	for u := range v.Users() {
		o.Users = append(o.Users, u.Name)
	}
	for vhost := range v.Vhosts() {
		o.Vhosts = append(o.Vhosts, vhost.Name)
		o.Exchanges = slices.AppendSeq(o.Exchanges, v.Exchanges(vhost.Name))
		o.Queues = slices.AppendSeq(o.Queues, v.Queues(vhost.Name))
		o.Bindings = slices.AppendSeq(o.Bindings, v.Bindings(vhost.Name))
	}
	return linesOf(o)
}

// difference returns the elements of a that are not in b.
func difference(a, b []string) []string {
	counts := map[string]int{}
	for _, s := range b {
		counts[s]++
	}
	var more []string
	for _, s := range a {
		if counts[s]--; counts[s] < 0 {
			more = append(more, s)
		}
	}
	return more
}

type fataler interface {
	Fatalf(format string, args ...any)
}

// dump returns the pairs as "key=value".
func dump(t fataler, s *State, how func(*View, func(Change) error) error) []string {
	var pairs []string
	if err := how(s.View(), func(c Change) error {
		pairs = append(pairs, c.Key+"="+string(c.Value))
		return nil
	}); err != nil {
		t.Fatalf("dump: %v", err)
	}
	return pairs
}

// checkStored compares the accumulated changes with a dump, and loads them.
func checkStored(t *rapid.T, state *State, stored map[string][]byte) {
	var pairs []string
	for _, c := range listed(stored) {
		pairs = append(pairs, c.Key+"="+string(c.Value))
	}
	slices.Sort(pairs)
	dumped := slices.Sorted(slices.Values(dump(t, state, (*View).Dump)))
	if !slices.Equal(pairs, dumped) {
		t.Fatalf("stored by changes:\n%q\ndumped:\n%q", pairs, dumped)
	}
	read, err := loaded(listed(stored))
	if err != nil {
		t.Fatalf("load: %v", err)
	}
	if err := read.View().verify(); err != nil {
		t.Fatalf("loaded: %v", err)
	}
	if again := dump(t, read, (*View).Dump); !slices.Equal(again, dump(t, state, (*View).Dump)) {
		t.Fatalf("loaded and dumped again:\n%q\nnot\n%q", again, dumped)
	}
}

// checkReload loads a full dump in random order. The states must be equal, including transient
// objects.
func checkReload(t *rapid.T, state *State, how func(*View, func(Change) error) error) {
	var pairs []Change
	how(state.View(), func(c Change) error { pairs = append(pairs, c); return nil })
	read, err := loaded(rapid.Permutation(pairs).Draw(t, "order"))
	if err != nil {
		t.Fatalf("load: %v", err)
	}
	if again := dump(t, read, how); !slices.Equal(again, dump(t, state, how)) {
		t.Fatalf("loaded and dumped again:\n%q\nnot\n%q", again, dump(t, state, how))
	}
	a, _ := read.View().listing()
	b, _ := state.View().listing()
	if !slices.Equal(a, b) {
		t.Fatalf("loaded:\n%q\nnot\n%q", a, b)
	}
}

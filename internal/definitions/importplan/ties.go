package importplan

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"amqpd/internal/policy"
)

// Among matching policies of equal priority, amqpd takes the last name. RabbitMQ promises no winner and often has another.
// A tie that matters is therefore turned into a difference of priorities.

// Matched is a queue or exchange of the source, with the winners that the source reports.
type Matched struct {
	Name
	Target                 policy.Target
	Policy, OperatorPolicy string // "" if there is none, or no report yet
}

// scope is a set of rules that compete.
type scope struct {
	kind  int
	vhost string
}

// ties has what the source shows about the rules that share a priority.
type ties struct {
	beats      map[*rule][]*rule
	unreported int // objects with a tie whose winner is not known
}

func findTies(all []*rule, source []Matched, target *Target) (t ties) {
	type level struct {
		scope
		priority int
	}
	levels, matchers := map[level][]*rule{}, map[*rule]*policy.Matcher{}
	for _, r := range all {
		l := level{scope{r.kind, r.Vhost}, r.Priority}
		levels[l] = append(levels[l], r)
		matchers[r] = (&policy.Matcher{Generation: target.Generation}).Renewed([]policy.Policy{r.Policy})
	}
	t.beats = map[*rule][]*rule{}
	together := compile(target, all)
	for _, m := range source {
		for kind, reported := range []string{m.Policy, m.OperatorPolicy} {
			top := together.match(kind, m.Name, m.Target)
			if top == nil {
				continue
			}
			tied := slices.Clone(levels[level{scope{kind, m.Vhost}, top.Priority}])
			tied = slices.DeleteFunc(tied, func(r *rule) bool { return matchers[r].Match(m.Name.Name, m.Target) == nil })
			t.add(tied, reported)
		}
	}
	return t
}

// add records which of the rules that tie for one object has won.
func (t *ties) add(tied []*rule, winner string) {
	i := slices.IndexFunc(tied, func(r *rule) bool { return r.Name == winner })
	if winner == "" && len(tied) > 1 {
		t.unreported++
	}
	if i < 0 {
		return
	}
	for _, loser := range tied {
		if loser != tied[i] && !slices.Contains(t.beats[tied[i]], loser) {
			t.beats[tied[i]] = append(t.beats[tied[i]], loser)
		}
	}
}

// WinnersKnown reports whether the source has named the winner of every tie. RabbitMQ does so only in its statistics, which
// a new queue lacks for some seconds.
func WinnersKnown(incoming Definitions, source []Matched, target *Target) bool {
	return findTies(rulesOf(incoming), source, target).unreported == 0
}

// KeepWinners raises priorities in incoming so that each object of the source keeps its policy, and says what it has changed.
// byName says that the target is an amqpd. Then only the ties that it would decide differently are resolved, and none in a
// virtual host where that would change the winner of a queue that it already runs.
func KeepWinners(incoming Definitions, source []Matched, target *Target, byName bool) (notes []string) {
	all := rulesOf(incoming)
	t := findTies(all, source, target)
	scopes := map[scope][]*rule{}
	for _, r := range all {
		s := scope{r.kind, r.Vhost}
		scopes[s] = append(scopes[s], r)
	}
	raised := map[*rule]int{}
	for _, list := range scopes {
		if !byName || slices.ContainsFunc(list, t.beatsLaterName) {
			maps.Copy(raised, t.separate(list))
		}
	}
	if byName {
		spareRunning(raised, all, target)
	}
	for _, r := range all {
		priority, changed := raised[r]
		if changed {
			r.body["priority"] = json.Number(strconv.Itoa(priority))
			notes = append(notes, fmt.Sprintf("%s gets priority %d instead of %d, so that every queue keeps the policy that it has on the source",
				r, priority, r.Priority))
		}
	}
	return notes
}

// String names the rule for the operator.
func (r *rule) String() string {
	return fmt.Sprintf("%s '%s' in vhost '%s'", [...]string{"policy", "operator policy"}[r.kind], r.Name, r.Vhost)
}

func (t *ties) beatsLaterName(r *rule) bool {
	return slices.ContainsFunc(t.beats[r], func(loser *rule) bool { return loser.Name > r.Name })
}

// separate returns the new priorities that put each winner above its losers, and keep the order of unequal priorities. It
// returns none if the winners contradict each other.
func (t *ties) separate(list []*rule) map[*rule]int {
	list = slices.SortedFunc(slices.Values(list), func(a, b *rule) int { return cmp.Compare(a.Priority, b.Priority) })
	now := map[*rule]int{}
	for _, r := range list {
		now[r] = r.Priority
	}
	for range len(list) + 1 { // a chain of winners is no longer than the list
		moved := false
		for i, r := range list {
			least := now[r]
			for _, other := range list[:i] {
				if other.Priority < r.Priority {
					least = max(least, now[other]+1)
				}
			}
			for _, loser := range t.beats[r] {
				least = max(least, now[loser]+1)
			}
			moved = moved || least != now[r]
			now[r] = least
		}
		if !moved {
			maps.DeleteFunc(now, func(r *rule, priority int) bool { return priority == r.Priority })
			return now
		}
	}
	return nil
}

// spareRunning removes from raised the scopes in which only the new priorities would take a policy from a queue of the target.
func spareRunning(raised map[*rule]int, incoming []*rule, target *Target) {
	if len(raised) == 0 {
		return
	}
	own := rulesOf(target.Definitions)
	adapted := slices.Concat(own, incoming)
	for r, priority := range raised {
		changed := *r
		changed.Priority = priority
		adapted = append(adapted, &changed)
	}
	running, tied, separated := compile(target, own), compile(target, slices.Concat(own, incoming)), compile(target, adapted)
	spared := map[scope]bool{}
	for _, q := range target.Queues {
		for kind := range running.lists {
			winner := func(r *rules) string { return policyName(r.match(kind, q.Name, q.kind().Target())) }
			if winner(running) == winner(tied) && winner(running) != winner(separated) {
				spared[scope{kind, q.Vhost}] = true
			}
		}
	}
	maps.DeleteFunc(raised, func(r *rule, _ int) bool { return spared[scope{r.kind, r.Vhost}] })
}

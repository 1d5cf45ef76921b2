package meta

import (
	"fmt"
	"iter"
	"slices"
)

// line formats one object for a listing. A listing has one line per object in a state, sorted, and two
// states are equal if their listings are.

func line(kind string, item any) string { return fmt.Sprintf("%s %+v", kind, item) }

func bindingLine(b *Binding) string {
	return fmt.Sprintf("binding %q: %q to %s %q by %q with %s",
		b.Vhost, b.Source, b.DestinationType, b.Destination, b.Key, sortedArguments(b.Arguments))
}

// lineEach adds a line for each item.
func lineEach[T any](lines *[]string, kind string, items iter.Seq[T]) {
	for item := range items {
		*lines = append(*lines, line(kind, item))
	}
}

// values dereferences the items.
func values[T any](items iter.Seq[*T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		for item := range items {
			if !yield(*item) {
				return
			}
		}
	}
}

func (m *model) listing() []string {
	var lines []string
	lineEach(&lines, "vhost", slices.Values(m.vhosts))
	lineEach(&lines, "user", slices.Values(m.users))
	lineEach(&lines, "permission", slices.Values(m.perms))
	lineEach(&lines, "topic permission", slices.Values(m.topics))
	lineEach(&lines, "exchange", slices.Values(m.exchanges))
	lineEach(&lines, "queue", slices.Values(m.queues))
	lineEach(&lines, "policy", slices.Values(m.policies))
	lineEach(&lines, "operator policy", slices.Values(m.operators))
	lineEach(&lines, "parameter", slices.Values(m.params))
	lineEach(&lines, "global", slices.Values(m.globals))
	for _, b := range m.bindings {
		lines = append(lines, bindingLine(&b))
	}
	slices.Sort(lines)
	return lines
}

// listing reads every index of a view separately, and returns an error if two of them disagree.
func (v *View) listing() ([]string, error) {
	var lines []string
	lineEach(&lines, "user", values(v.Users()))
	for u := range v.Users() {
		lineEach(&lines, "permission", values(v.UserPermissions(u.Name)))
	}
	lineEach(&lines, "global", values(v.GlobalParameters()))
	lineEach(&lines, "vhost", values(v.Vhosts()))
	for vhost := range v.Vhosts() {
		name := vhost.Name
		lineEach(&lines, "exchange", values(v.Exchanges(name)))
		lineEach(&lines, "queue", values(v.Queues(name)))
		lineEach(&lines, "topic permission", values(v.VhostTopicPermissions(name)))
		lineEach(&lines, "parameter", values(v.Parameters(name)))
		lineEach(&lines, "policy", slices.Values(v.Policies(name)))
		lineEach(&lines, "operator policy", slices.Values(v.OperatorPolicies(name)))
		for b := range v.Bindings(name) {
			lines = append(lines, bindingLine(b))
		}
		for q := range v.Queues(name) {
			if byID, ok := v.QueueByID(q.ID); !ok || byID != q {
				return nil, fmt.Errorf("queue %q is not found by its identity %d", q.Name, q.ID)
			}
		}
	}
	slices.Sort(lines)
	return lines, v.verify()
}

// verify checks the invariants between the indexes.
func (v *View) verify() error {
	n := Counts{Queues: count(v.QueuesByID())}
	n.Users = count(v.Users())
	for vhost := range v.Vhosts() {
		n.Vhosts++
		name := vhost.Name
		bindings, from, to := count(v.Bindings(name)), 0, 0
		if queues := count(v.Queues(name)); queues != v.QueueCount(name) {
			return fmt.Errorf("vhost %q: %d queues, counted as %d", name, queues, v.QueueCount(name))
		}
		for x := range v.Exchanges(name) {
			n.Exchanges++
			from += count(v.BindingsFrom(name, x.Name))
			to += count(v.BindingsTo(name, "exchange", x.Name))
		}
		for q := range v.Queues(name) {
			to += count(v.BindingsTo(name, "queue", q.Name))
		}
		if from != bindings || to != bindings {
			return fmt.Errorf("vhost %q: %d bindings, %d by source, %d by destination", name, bindings, from, to)
		}
		n.Bindings += bindings
		if state, _ := v.vhosts.get(name); state.ruleBytes != state.countRules() || state.policiesSum != state.sumPolicies() {
			return fmt.Errorf("vhost %q: policies and parameters are counted as %d and %d", name, state.ruleBytes, state.policiesSum)
		}
		if !slices.IsSortedFunc(v.Policies(name), comparePolicies) {
			return fmt.Errorf("vhost %q: policies out of order: %v", name, v.Policies(name))
		}
	}
	if n != v.Counts() {
		return fmt.Errorf("counted %+v, Counts returned %+v", n, v.Counts())
	}
	return nil
}

func count[T any](items iter.Seq[T]) (n int) {
	for range items {
		n++
	}
	return n
}

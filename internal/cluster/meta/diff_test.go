package meta

import (
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"testing"
)

// checkDiff compares Diff with the result of the command that led from before to after. The command
// may report more, because it also lists settings that it rewrote unchanged.
func checkDiff(t fataler, before, after *View, r *Result, c Command) {
	d := Diff(before, after)
	net := func(r *Result) (added, removed []string) {
		added, removed = linesOf(&r.Added), linesOf(&r.Removed)
		if nested(c) {
			added, removed = difference(added, removed), difference(removed, added)
		}
		return added, removed
	}
	added, removed := net(&d)
	wantAdded, wantRemoved := net(r)
	same(t, c, "added", added, wantAdded)
	same(t, c, "removed", removed, wantRemoved)
	same(t, c, "settings", d.Settings, settingsBetween(before, after))
	same(t, c, "policies", d.Policies, slices.DeleteFunc(slices.Clone(r.Policies), func(vhost string) bool {
		return line("", before.Policies(vhost)) == line("", after.Policies(vhost)) &&
			line("", before.OperatorPolicies(vhost)) == line("", after.OperatorPolicies(vhost))
	}))
	same(t, c, "nodes", d.Nodes, r.Nodes)
	placed := map[uint64]*Placement{}
	for _, p := range r.Placed {
		if _, there := after.QueueByID(p.Queue); there {
			placed[p.Queue] = p
		}
	}
	same(t, c, "placed", d.Placed, slices.Collect(maps.Values(placed)))
	same(t, c, "redefined", d.Redefined, slices.DeleteFunc(slices.Clone(r.Redefined), func(q *Queue) bool {
		had, was := before.QueueByID(q.ID)
		now, is := after.QueueByID(q.ID)
		return !was || !is || now != q || had.Home == q.Home && had.Arguments.Equal(q.Arguments)
	}))
	if !nested(c) {
		for _, s := range d.Settings {
			if !slices.Contains(r.Settings, s) {
				t.Fatalf("%T %+v: %+v is not among the command's %+v", c, c, s, r.Settings)
			}
		}
	}
}

// same compares two sets.
func same[T any](t fataler, c Command, what string, got, want []T) {
	set := func(list []T) []string {
		lines := make([]string, len(list))
		for i, item := range list {
			lines[i] = line("", item)
		}
		slices.Sort(lines)
		return slices.Compact(lines)
	}
	if !slices.Equal(set(got), set(want)) {
		t.Fatalf("%T %+v: %s %q, not %q", c, c, what, set(got), set(want))
	}
}

// settingsBetween compares records to find the settings that were set or cleared.
func settingsBetween(before, after *View) (list []Setting) {
	records := func(v *View) map[string]string {
		pairs := map[string]string{}
		_ = v.Dump(func(c Change) error { pairs[c.Key] = string(c.Value); return nil })
		return pairs
	}
	plain := func(s string) string { return strings.NewReplacer("%2F", "/", "%20", " ", "%25", "%").Replace(s) }
	old, now := records(before), records(after)
	for _, key := range slices.Sorted(maps.Keys(merged(old, now))) {
		value, stays := now[key]
		if old[key] == value && stays {
			continue
		}
		part := strings.Split(key, "/")
		s := Setting{Kind: part[0], Vhost: plain(part[1]), Name: plain(part[len(part)-1]), Cleared: !stays}
		switch s.Kind {
		case "global-parameter":
			s.Vhost = ""
		case "topic-permission":
			s.Name = plain(part[2])
		case "permission", "parameter", "policy", "operator-policy":
		default:
			continue
		}
		_, user := after.User(s.Name)
		if _, there := after.Vhost(s.Vhost); s.Vhost != "" && !there || strings.HasSuffix(s.Kind, "permission") && !user {
			continue
		}
		list = append(list, s)
	}
	for v := range after.Vhosts() {
		had, was := before.Vhost(v.Name)
		if !was {
			had = &Vhost{}
		}
		a, b := *had, *v
		a.Limits, b.Limits = nil, nil
		if was && line("", a) != line("", b) {
			list = append(list, Setting{"vhost", v.Name, v.Name, false})
		}
		if line("", had.Limits) != line("", v.Limits) {
			list = append(list, Setting{"vhost-limit", v.Name, v.Name, len(v.Limits) < len(had.Limits)})
		}
	}
	for u := range after.Users() {
		had, was := before.User(u.Name)
		if !was {
			had = &User{}
		}
		a, b := *had, *u
		a.Limits, b.Limits = nil, nil
		if was && line("", a) != line("", b) {
			list = append(list, Setting{"user", "", u.Name, false})
		}
		if line("", had.Limits) != line("", u.Limits) {
			list = append(list, Setting{"user-limit", "", u.Name, len(u.Limits) < len(had.Limits)})
		}
	}
	return list
}

func merged(a, b map[string]string) map[string]string {
	both := maps.Clone(a)
	maps.Copy(both, b)
	return both
}

// pairs returns a dump in the form that Replace takes, followed by err.
func pairs(v *View, err error) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		if v.DumpAll(func(c Change) error {
			if !yield(c, nil) {
				return errors.New("enough")
			}
			return nil
		}) == nil && err != nil {
			yield(Change{}, err)
		}
	}
}

// Replace returns the old and new views, and leaves the state unchanged if the input is invalid.
func TestReplace(t *testing.T) {
	s, other := built(t, "x1 q1 x1>q1"), built(t, "x2 q1 q2 x2>q2")
	before := s.View()
	broken := errors.New("broken")
	for _, bad := range []iter.Seq2[Change, error]{
		pairs(other.View(), broken),
		func(yield func(Change, error) bool) { yield(Change{"nonsense/x", nil}, nil) },
		func(yield func(Change, error) bool) {
			yield(Change{"queue/%2F/q", encodeRecord(&Queue{Vhost: "/", Name: "q"})}, nil)
		},
	} {
		if _, _, err := s.Replace(bad); err == nil || s.View() != before {
			t.Errorf("error %v, the state has changed: %t", err, s.View() != before)
		}
	}
	old, now, err := s.Replace(pairs(other.View(), nil))
	if err != nil || old != before || now != s.View() {
		t.Fatalf("%v: not the views before and after", err)
	}
	if a, b := dump(t, s, (*View).DumpAll), dump(t, other, (*View).DumpAll); !slices.Equal(a, b) {
		t.Errorf("taken over:\n%q\nnot\n%q", a, b)
	}
	apply(t, s, PutQueue{Queue: Queue{Vhost: "/", Name: "q3", Kind: "classic"}})
}

// When an object is replaced by another with the same name, its bindings count as replaced too.
func TestDiff_ReplacedEnds(t *testing.T) {
	s := built(t, "x1 x2 q1 x1>q1 x2>q1")
	before := s.View()
	for _, c := range []Command{
		DeleteExchange{Vhost: "/", Name: "x1"}, PutExchange{Exchange: Exchange{Vhost: "/", Name: "x1", Type: "fanout"}},
		Bind{Binding{Vhost: "/", Source: "x1", Destination: "q1", DestinationType: "queue"}},
	} {
		apply(t, s, c)
	}
	d := Diff(before, s.View())
	for _, o := range []Objects{d.Added, d.Removed} {
		if len(o.Exchanges) != 1 || len(o.Bindings) != 1 || o.Bindings[0].Source != "x1" || len(o.Queues) != 0 {
			t.Errorf("%q", linesOf(&o))
		}
	}
}

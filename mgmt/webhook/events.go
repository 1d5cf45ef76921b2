package webhook

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// From minGroup on, similar problems that begin together are one event. maxGroup keeps its record far below the size
	// limit of a parameter.
	minGroup = 5
	maxGroup = 20_000
	// membersShown limits the problems that such an event describes.
	membersShown = 20
	// maxAnnounced limits the open events of one class, and so the stored records.
	maxAnnounced = 1000
)

// class is what similar findings have in common.
type class struct{ kind, severity string }

// due returns the next events that the receiver lacks.
func (n *Notifier) due(s *State) *message {
	m := &message{Cluster: s.Cluster, Node: s.Node}
	ids := slices.Sorted(maps.Keys(s.Records))
	open := map[class]int{}
	covering := map[string]*Record{} // the most severe record for each key
	for _, id := range ids {
		r := s.Records[id]
		open[class{r.Kind, r.Severity}]++
		for _, key := range r.keys() {
			if covering[key] == nil || r.Severity == critical {
				covering[key] = &r
			}
		}
	}
	var classes []class // the most urgent first
	fresh, unsure := map[class][]Finding{}, map[string][]Finding{}
	for _, f := range n.onePerProblem(s.Findings) {
		switch r := cmp.Or(covering[f.problem()], covering[f.ID]); {
		case r != nil && r.Unsure:
			unsure[r.ID] = append(unsure[r.ID], f)
		case r == nil || (f.Severity == critical && r.Severity != critical):
			c := class{f.Kind, f.Severity}
			if fresh[c] == nil {
				classes = append(classes, c)
			}
			fresh[c] = append(fresh[c], f)
		}
	}
	for _, c := range classes {
		for i, group := range n.groups(fresh[c]) {
			if open[c]+i >= maxAnnounced {
				m.Omitted += len(group)
				continue
			}
			e := beginning(group)
			if r, announced := s.Records[e.ID]; announced && r.Severity != e.Severity {
				e.Event = worsened
			}
			m.add(e)
		}
	}
	for _, id := range ids {
		switch r := s.Records[id]; {
		case unsure[id] != nil:
			e := beginning(unsure[id])
			e.ID = id // the receiver may know it
			m.add(e)
		case n.hasEnded(r.keys()...):
			m.add(event{Event: ended, Finding: r.Finding})
		}
	}
	return m
}

// onePerProblem returns the most urgent finding of each problem, preferring one that has lasted. The problem's other findings
// become related facts. Silent findings are left out.
func (n *Notifier) onePerProblem(all []Finding) (list []Finding) {
	index := map[string]int{}
	for _, f := range all {
		switch i, known := index[f.problem()]; {
		case f.Silent:
		case !known:
			index[f.problem()] = len(list)
			list = append(list, f)
		default:
			if n.hasLasted(&f) && !n.hasLasted(&list[i]) {
				list[i], f = f, list[i]
			}
			list[i].Related = slices.Concat(list[i].Related, []string{f.Summary + "."}, f.Related)
		}
	}
	return list
}

// groups divides the unannounced findings of one class into those of each event that is due. A large group also takes the
// findings that have not lasted yet, because one cause rarely reaches all its queues in the same check.
func (n *Notifier) groups(similar []Finding) [][]Finding {
	var lasting, recent []Finding
	for _, f := range similar {
		if n.hasLasted(&f) {
			lasting = append(lasting, f)
		} else {
			recent = append(recent, f)
		}
	}
	if len(lasting) == 0 || len(similar) < minGroup {
		return slices.Collect(slices.Chunk(lasting, 1))
	}
	return slices.Collect(slices.Chunk(append(lasting, recent...), maxGroup))
}

// beginning returns the event for one finding, or for a group. A group has the fields in which all its findings agree.
func beginning(group []Finding) event {
	e := event{Event: began, Finding: group[0]}
	for i := range group {
		f := &group[i]
		e.problems = append(e.problems, f.problem())
		e.Vhost, e.Name = common(e.Vhost, f.Vhost), common(e.Name, f.Name)
		e.Node, e.User = common(e.Node, f.Node), common(e.User, f.User)
		e.Advice, e.Since = common(e.Advice, f.Advice), min(e.Since, f.Since)
	}
	if len(group) == 1 {
		return e
	}
	slices.Sort(e.problems)
	sum := sha256.Sum256([]byte(e.Severity + strings.Join(e.problems, " ")))
	e.ID, e.Count, e.Related = hex.EncodeToString(sum[:8]), len(group), nil
	e.Summary = fmt.Sprintf("%s: %d findings", e.Heading, len(group))
	for _, f := range group[:min(len(group), membersShown)] {
		e.Related = append(e.Related, strings.Join(append([]string{f.title() + "."}, f.Related...), " "))
	}
	return e
}

func common(a, b string) string {
	if a != b {
		return ""
	}
	return a
}

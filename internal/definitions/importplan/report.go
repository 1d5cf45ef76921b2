package importplan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Report is a plan in words.
type Report struct {
	Adds     string   `json:"adds"`     // how many objects of each kind are new; "" for none
	Updates  []string `json:"updates"`  // objects that are replaced
	Keeps    []string `json:"keeps"`    // objects that stay as they are on the target, although the incoming ones differ
	Queues   []string `json:"queues"`   // effective settings, with one line for all queues that have the same
	Discards []string `json:"discards"` // see Plan.Discards
	Cautions []string `json:"cautions"` // see Plan.Cautions
}

// namedQueues is how many queues a line names.
const namedQueues = 5

// Report describes the plan. Each list has at most limit entries, and one more that counts the rest.
func (p *Plan) Report(limit int) (r Report) {
	added := map[*section]int64{}
	for _, s := range p.steps {
		switch s.action {
		case add:
			added[s.section]++
		case update:
			r.Updates = append(r.Updates, s.String())
		case differs:
			r.Keeps = append(r.Keeps, s.String()+", which exists with other properties")
		case keepChanged:
			r.Keeps = append(r.Keeps, s.String()+", as it is on the target")
		case keepDeleted:
			r.Keeps = append(r.Keeps, s.String()+" deleted")
		}
	}
	var counts []string
	for i := range sections {
		if added[&sections[i]] > 0 {
			counts = append(counts, counted(added[&sections[i]], sections[i].Noun))
		}
	}
	r.Adds = strings.Join(counts, ", ")
	r.Queues = p.describeQueues()
	for _, d := range p.Discards {
		r.Discards = append(r.Discards, d.String())
	}
	for _, d := range p.Cautions {
		r.Cautions = append(r.Cautions, d.String())
	}
	for _, list := range []*[]string{&r.Updates, &r.Keeps, &r.Queues, &r.Discards, &r.Cautions} {
		*list = atMost(*list, limit)
	}
	return r
}

// atMost never returns nil.
func atMost(lines []string, limit int) []string {
	if len(lines) <= limit {
		return append([]string{}, lines...)
	}
	return append(lines[:limit:limit], fmt.Sprintf("and %d more", len(lines)-limit))
}

func counted(n int64, noun string) string {
	switch {
	case n == 1:
		return "1 " + noun
	case noun == "policy":
		return fmt.Sprint(n, " policies")
	}
	return fmt.Sprint(n, " ", noun, "s")
}

// describeQueues has the existing queues first, because a limit must not hide their changes.
func (p *Plan) describeQueues() (lines []string) {
	type group struct{ vhost, settings string }
	for _, existing := range []bool{true, false} {
		var order []group
		names := map[group][]string{}
		for _, c := range p.changes {
			g := group{c.Vhost, c.settings()}
			if (c.before != nil) != existing || g.settings == "" {
				continue
			}
			if names[g] == nil {
				order = append(order, g)
			}
			names[g] = append(names[g], c.Name.Name)
		}
		for _, g := range order {
			line := List("queue", g.vhost, names[g], namedQueues) + ": " + g.settings
			if !existing {
				line = "new " + line
			}
			lines = append(lines, line)
		}
	}
	return lines
}

// List names at most limit queues or exchanges of a virtual host, and counts the rest.
func List(noun, vhost string, names []string, limit int) string {
	if len(names) == 1 {
		return fmt.Sprintf("%s '%s' in vhost '%s'", noun, names[0], vhost)
	}
	list := "'" + strings.Join(names[:min(limit, len(names))], "', '") + "'"
	if len(names) > limit {
		list += fmt.Sprintf(" and %d more", len(names)-limit)
	}
	return fmt.Sprintf("%ss %s in vhost '%s'", noun, list, vhost)
}

// settings lists the settings of a new queue, or those that change for an existing one.
func (c *queueChange) settings() string {
	all := maps.Clone(c.after)
	maps.Copy(all, c.before)
	var parts []string
	for _, key := range slices.Sorted(maps.Keys(all)) {
		unset := "none"
		if key == "replicas" {
			unset = "1"
		}
		switch {
		case c.before == nil:
			parts = append(parts, key+" "+c.after[key])
		case c.before[key] != c.after[key]:
			parts = append(parts, fmt.Sprintf("%s %s -> %s", key, cmp.Or(c.before[key], unset), cmp.Or(c.after[key], unset)))
		}
	}
	return strings.Join(parts, ", ")
}

package topology

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"amqpd/internal/definitions/document"
)

var signs = map[Action]string{Add: "+", Change: "~", Delete: "-"}

// Diff returns the plan's steps as lines of text, without passwords. If namesVhosts is set, each step names its virtual host.
func (p *Plan) Diff(namesVhosts bool) (lines []string) {
	for _, s := range p.Steps {
		line := signs[s.Action] + " " + s.String()
		if namesVhosts && s.Home() != "" {
			line += fmt.Sprintf(" in %q", s.Home())
		}
		lines = append(lines, line)
		for _, detail := range s.Details() {
			lines = append(lines, "    "+detail)
		}
	}
	return lines
}

// Details returns a line for each setting that a step gives an object or takes from it.
func (s Step) Details() (lines []string) {
	if s.Action == Delete {
		return nil
	}
	before, after := s.settings(s.Before), s.settings(s.Fields)
	all := maps.Clone(before)
	maps.Copy(all, after)
	maps.DeleteFunc(all, func(name string, _ any) bool { return !s.changes(name, before, after) })
	if len(all) == 0 {
		return nil
	}
	shownBefore, shownAfter := s.settings(maskedFields(s.Before)), s.settings(maskedFields(s.Fields))
	for _, name := range slices.Sorted(maps.Keys(all)) {
		_, had := before[name]
		_, has := after[name]
		shownWas, shownIs := encode(shownBefore[name]), encode(shownAfter[name])
		switch {
		case s.Section == document.Users && name == "password":
			lines = append(lines, "password: "+mask)
		case !had:
			lines = append(lines, name+": "+shownIs)
		case !has:
			lines = append(lines, name+": "+shownWas+" -> none")
		case shownWas == shownIs:
			lines = append(lines, name+": another password")
		default:
			lines = append(lines, name+": "+shownWas+" -> "+shownIs)
		}
	}
	return lines
}

// changes reports whether a setting differs from what it was, or for a new object from its default.
func (s Step) changes(name string, before, after Table) bool {
	was, had := before[name]
	is, has := after[name]
	if f, _ := s.section().field(name); s.Action == Add {
		was, had = f.usual, f.usual != nil
	}
	return !had || !has || encode(was) != encode(is)
}

// settings returns the fields that do not name an object, with the members of its tables as fields of their own.
func (s Step) settings(fields Table) Table {
	flat := Table{}
	for name, value := range fields {
		members, isTable := value.(Table)
		switch {
		case slices.Contains(s.section().Identity, name), name == "hashing_algorithm":
		case isTable:
			for member, value := range members {
				flat[strings.TrimPrefix(name+"."+member, "value.")] = value
			}
		case name == "password", name == "password_hash":
			if value != "" {
				flat["password"] = value
			}
		default:
			flat[name] = value
		}
	}
	return flat
}

// Count returns the number of steps with an action.
func (p *Plan) Count(a Action) (n int) {
	for _, s := range p.Steps {
		if s.Action == a {
			n++
		}
	}
	return n
}

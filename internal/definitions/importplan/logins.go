package importplan

import (
	"slices"
	"strings"

	"amqpd/internal/definitions/document"
)

// isLogin reports whether an object gives access. A topic permission only restricts access.
func (o object) isLogin() bool { return o.Name == document.Users || o.Name == document.Permissions }

// describeLogin is String with the tags of a user.
func (o object) describeLogin() string {
	list := document.Tags(o.item["tags"])
	if len(list) == 0 {
		return o.String()
	}
	return o.String() + " (" + strings.Join(list, ", ") + ")"
}

func (r Record) has(o object) bool {
	_, found := r[o.key()]
	return found
}

// AddedLogins names every user and permission that the plan adds. last is the target's record before this import.
func (p *Plan) AddedLogins(last Record) (lines []string) {
	for _, s := range p.steps {
		if s.action != add || !s.isLogin() {
			continue
		}
		line := s.describeLogin()
		if last.has(s.object) {
			line += ", which was deleted on the target"
		}
		lines = append(lines, line)
	}
	return lines
}

// SurplusLogins names the users and permissions that the target has and the source lacks. Those in deleted are in one of
// the records, so an import has had them. A user stands for its permissions.
func SurplusLogins(source, target Definitions, records ...Record) (deleted, others []string) {
	onSource := map[string]bool{}
	for _, o := range objects(Definitions{document.Users: source[document.Users], document.Permissions: source[document.Permissions]}) {
		onSource[o.id] = true
	}
	for _, o := range objects(Definitions{document.Users: target[document.Users], document.Permissions: target[document.Permissions]}) {
		switch {
		case onSource[o.id]:
		case o.Name == document.Permissions && !onSource[idOf(document.Users, o.item["user"])]:
		case slices.ContainsFunc(records, func(r Record) bool { return r.has(o) }):
			deleted = append(deleted, o.describeLogin())
		default:
			others = append(others, o.describeLogin())
		}
	}
	return deleted, others
}

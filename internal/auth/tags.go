package auth

import "strings"

// Tags is the set of privileges that a user's tags grant (management-api §3). The zero value grants
// none.
type Tags uint8

// The known tags. tagTable lists the privileges that each implies.
const (
	Administrator Tags = 1 << iota
	Monitoring
	Policymaker
	Management
	Impersonator
)

// tagTable maps each tag to the privileges that it implies.
var tagTable = []struct {
	name     string
	includes Tags
}{
	{"administrator", Administrator | Monitoring | Policymaker | Management},
	{"monitoring", Monitoring | Management},
	{"policymaker", Policymaker | Management},
	{"management", Management},
	{"impersonator", Impersonator},
}

// ParseTags returns the combined privileges of a list of tags. Names are case-sensitive, and unknown
// names are ignored.
func ParseTags(names []string) (tags Tags) {
	for _, name := range names {
		for _, row := range tagTable {
			if row.name == name {
				tags |= row.includes
			}
		}
	}
	return tags
}

// Has reports whether t includes all privileges in want.
func (t Tags) Has(want Tags) bool { return t&want == want }

// SplitTags converts the old comma-separated form of a user's tags, such as "administrator,
// monitoring" or "", to a list.
func SplitTags(text string) []string {
	names := []string{}
	for name := range strings.SplitSeq(text, ",") {
		if name = strings.TrimSpace(name); name != "" {
			names = append(names, name)
		}
	}
	return names
}

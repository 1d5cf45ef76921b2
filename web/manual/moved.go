package manual

import "path"

// moved says where the text of a former page or section is now. Users have these names in their notes, and the
// error messages of released versions print them, so an entry is never removed.
var moved = map[string]string{
	"run/compare-replicas":        "reference/releases#compare-the-replicas",
	"run/slow-queues":             "run/troubleshooting#a-queue-is-growing-which-consumer-is-slow-or-stuck",
	"run/tracing":                 "run/troubleshooting#messages-are-missing-where-did-they-go",
	"run/upgrade#go-back":         "run/upgrade#how-do-i-roll-back-or-downgrade-to-the-previous-version",
	"run/users#limits":            "run/quotas",
	"reference/performance-cloud": "reference/performance#on-a-cloud-volume",
}

// movedTo returns the link that replaces a former name, or "". As in Find, the name may lack its folder.
// A section without an entry of its own leads to the same place as its page.
func movedTo(name, anchor string) string {
	for _, wanted := range []string{name + "#" + anchor, name} {
		for former, present := range moved {
			if wanted == former || wanted == path.Base(former) {
				return present
			}
		}
	}
	return ""
}

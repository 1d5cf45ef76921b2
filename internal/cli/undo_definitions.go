package cli

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"amqpd/internal/api"
	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/binnotes"
	"amqpd/internal/plumbing/terminal"
)

const (
	// mostObjects limits the definitions that a question or a report lists. With --json, the output has all.
	mostObjects = 20
	// mostClientChanges limits the changes of one client that the list of the whole bin shows. A client that binds and unbinds all
	// day makes one each minute.
	mostClientChanges = 3
)

// withoutClientRoutine returns a list without the earlier changes of each client, and the number of those.
func withoutClientRoutine(removals []api.Removal) (rest []api.Removal, omitted int) {
	seen := map[[2]string]int{}
	for _, r := range removals {
		client := [2]string{r.Vhost, r.User}
		if r.ByClient {
			seen[client]++
		}
		if r.ByClient && seen[client] > mostClientChanges {
			omitted++
		} else {
			rest = append(rest, r)
		}
	}
	return rest, omitted
}

// firstOf returns the first of some lines, and a last one that counts the others.
func firstOf(lines []string) []string {
	if len(lines) <= mostObjects {
		return lines
	}
	return append(slices.Clip(lines[:mostObjects]), fmt.Sprintf("  and %s more", terminal.Number(int64(len(lines)-mostObjects))))
}

// addDefinitions adds to the plan of an undo what the node says about the definitions of the removal.
func (u *undoer) addDefinitions(c *call, r *api.Removal, p *plan) error {
	if u.to != "" || (r.Reason != api.Changed && r.Reason != api.Deleted) {
		return nil
	}
	var preview api.UndoPreview
	err := c.do(http.MethodPost, path("bin", r.ID, "preview"), u.request(c), &preview)
	if err != nil && !nodeclient.HasStatus(err, http.StatusNotFound) { // a node of the last release has no preview
		return err
	}
	var objects, skipped []string
	overwritten, access := 0, 0
	for _, o := range r.Objects {
		line := "  " + o.Text
		if r.Vhost == "" && o.Vhost != "" && !binnotes.IsAccess(&o) {
			line += fmt.Sprintf(" in '%s'", o.Vhost)
		}
		if !o.Deleted {
			overwritten++
			line += fmt.Sprintf(", which was %s and is %s", o.Was, cmp.Or(string(o.Is), "deleted"))
		} else if o.Type != "binding" {
			line += fmt.Sprintf(", which was %s", o.Was)
		}
		if binnotes.IsAccess(&o) {
			access++
		}
		objects = append(objects, line)
	}
	for _, sentence := range preview.Skipped {
		skipped = append(skipped, "  "+sentence)
	}
	p.effects = append(p.effects, firstOf(objects)...)
	if len(skipped) > 0 {
		p.effects = append(append(p.effects, "The undo will skip:"), firstOf(skipped)...)
	}
	if len(preview.Paused) > 0 {
		p.effects = append(p.effects, "Shovels and federation upstreams return paused.")
	}
	p.losses = append(p.losses, preview.Warnings...)
	if overwritten > 0 && preview.Declared > 0 {
		p.losses = append(p.losses, "The old settings replace the present ones, which the bin then keeps in turn.")
	}
	if u.access && access > 0 {
		p.losses = append(p.losses, "Users get the access back that they had. A deleted user can log in with the old password again.")
	}
	return nil
}

// noteDefinitions says what the person still has to know or do about the definitions after an undo.
func noteDefinitions(c *call, done *api.Undone) {
	list := func(heading string, items []string) {
		if len(items) == 0 {
			return
		}
		c.say("%s", heading)
		for _, item := range firstOf(items) {
			c.say("  %s", strings.TrimSpace(item))
		}
	}
	var added, permissions []string
	for _, o := range done.Added {
		added = append(added, o.Text)
	}
	for _, p := range done.Permissions {
		permissions = append(permissions, fmt.Sprintf("%s: configure %q, write %q, read %q", p.User, p.Configure, p.Write, p.Read))
	}
	list("These links are paused. Start a shovel with amqpd shovel resume, and federation with amqpd ctl resume_links:", done.Paused)
	list("An undo deletes nothing, so what the change has added stays:", added)
	list("Release 0.10.0 has not kept the topic permissions of these users, so their permissions cannot return:", permissions)
	for _, sentence := range firstOf(done.Skipped) {
		c.say("Skipped: %s", strings.TrimSpace(sentence))
	}
}

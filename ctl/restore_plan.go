package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"amqpd/internal/importplan"
)

// decodeArchived decodes the definitions of an archive.
func decodeArchived(archived []byte) (definitions object, err error) {
	decoder := json.NewDecoder(bytes.NewReader(archived))
	decoder.UseNumber()
	err = decoder.Decode(&definitions)
	if err != nil {
		return nil, fail(exitData, "the archive's definitions are invalid: %v", err)
	}
	return definitions, nil
}

// planDefinitions sets x.plan for the archive's definitions, prints the plan, and checks that the target can follow it.
func (x *restoration) planDefinitions(definitions object) error {
	if x.flag("replace") || x.flag("overwrite") {
		completeVhosts(definitions)
	}
	err := x.awaitQueues()
	if err != nil {
		return err
	}
	target, err := readTarget(x.ctx, x.node)
	if err != nil {
		return err
	}
	o := importplan.Options{
		OnlyAdd: x.flag("append"), Purges: x.flag("replace"), Overwrite: x.flag("replace"), ServerNamed: true, Arriving: map[importplan.Name]int64{},
	}
	if !x.restoresAll() {
		o.Origin = definitions
		o.Overwrite = true // the operator asks for these queues, even if they were deleted after an earlier import
		definitions, err = x.wantedDefinitions(definitions, target)
		if err != nil {
			return err
		}
	}
	x.planRetired(definitions, target)
	err = x.findExisting() // before the pause, so that a refusal interrupts no link
	if err != nil {
		return err
	}
	for _, s := range x.manifest.Sources {
		name := importplan.Name{Vhost: s.Vhost, Name: s.Name}
		isQueue := !s.Exchange && !s.InTable()
		if isQueue {
			o.Arriving[name] += s.Messages
		}
		switch {
		case s.Messages == 0:
		case isQueue:
			o.NeededQueues = append(o.NeededQueues, name)
		default: // a part of the table has no name, and needs only its virtual host
			o.NeededExchanges = append(o.NeededExchanges, name)
		}
	}
	x.plan, err = x.planImport(target, definitions, o)
	if err != nil {
		return err
	}
	x.printPurges()
	return x.check(target, definitions)
}

// completeVhosts adds the empty fields that an export leaves out, so that the import resets them. It lifts no protection
// from deletion.
func completeVhosts(definitions object) {
	for _, vhost := range sectionItems(definitions, "vhosts") {
		for field, empty := range (object{"description": "", "tags": []any{}, "default_queue_type": ""}) {
			if vhost[field] == nil {
				vhost[field] = empty
			}
		}
	}
}

// printPurges names all that --replace takes messages from. A dry run also names what is empty now.
func (x *restoration) printPurges() {
	if !x.flag("replace") {
		return
	}
	for _, s := range x.manifest.Sources {
		messages, exists := x.existing[s]
		if !s.Exchange {
			q := x.queues[queueKey{s.Vhost, s.Name}]
			messages = q.Messages - q.unpurgeable()
		}
		if exists && (messages > 0 || x.flag("dry-run")) {
			x.banner("  purge   %s: %s now, %s in the archive", s, counted(messages, "message"), counted(s.Messages, "message"))
		}
	}
	for _, key := range x.retiredCopies {
		x.banner("  purge   %s: %s now", key, counted(x.queues[key].Messages, "message"))
	}
}

// warnOfOmissions says where the target will differ from the archive, and how to change that. Unlike the plan, the
// warnings also appear with --quiet.
func (x *restoration) warnOfOmissions() {
	warn := func(text string, lines []string) {
		if len(lines) > 0 {
			fmt.Fprintf(x.Err, "Warning: %s:\n%s\n", text, firstLines(lines))
		}
	}
	kept, differing := x.plan.Omitted()
	warn("these were changed or deleted on the node, and are restored only with --overwrite or --replace", kept)
	warn("these keep the properties that they have on the node. To get the archive's, delete them and restore with --replace", differing)
	warn("these bindings are left out, because their exchanges are gone. To get them, declare the exchanges and bind the queues", x.unbound)
	warn("--queue restores no policies, and the node's policies give these queues other settings than they had in the archive", x.plan.Resettled)
	var held []string
	for _, s := range x.manifest.Sources {
		messages := x.queues[queueKey{s.Vhost, s.Name}].unpurgeable()
		if x.empties(s) && !s.Exchange && messages > 0 {
			held = append(held, fmt.Sprintf("%s: %s", s, counted(messages, "message")))
		}
	}
	warn("unacknowledged messages and undelivered dead letters are not purged, and may be duplicates of the archive's. "+
		"To remove them, stop the consumers or delete the queue, and restore with --replace", held)
}

// firstLines joins at most mostNamed lines, and counts the rest.
func firstLines(lines []string) string {
	if len(lines) <= mostNamed {
		return strings.Join(lines, "\n")
	}
	return fmt.Sprintf("%s\nand %d more", strings.Join(lines[:mostNamed], "\n"), len(lines)-mostNamed)
}

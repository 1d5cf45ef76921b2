package ctl

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"amqpd/internal/archive"
	"amqpd/internal/holdings"
	"amqpd/internal/importplan"
)

// This file has restore --queue, which brings back single queues while the rest of the cluster stays in service. It imports
// only the chosen queues and their bindings. It does not pause links, and does not change the record of the last import.

// wantedQueues returns the values of all --queue flags. The flag set keeps only the last value, so the command line is read again.
func (c *call) wantedQueues() (names []string) {
	_ = c.own.ParseAll(c.given, func(flag *pflag.Flag, value string) error { // the same command line has been parsed before
		if flag.Name == "queue" && !slices.Contains(names, value) {
			names = append(names, value)
		}
		return nil
	})
	return names
}

// restoresAll reports whether the whole archive is restored, rather than single queues.
func (x *restoration) restoresAll() bool { return len(x.wanted) == 0 }

func (x *restoration) isWanted(vhost, queue string) bool {
	return vhost == x.vhost && slices.Contains(x.wanted, queue)
}

// chooseSources reduces the manifest to the sources that are restored, and returns the number of their messages.
func (x *restoration) chooseSources(checked *archive.Reader) (messages int64) {
	x.manifest = checked.Manifest
	x.manifest.Sources = nil
	x.chosen = map[int]int{}
	for i, s := range checked.Manifest.Sources {
		if x.restoresAll() || (!s.Exchange && !s.InTable() && x.isWanted(s.Vhost, s.Name)) {
			x.chosen[i] = len(x.manifest.Sources)
			x.manifest.Sources = append(x.manifest.Sources, s)
			messages += s.Messages - checked.Unreadable[i] - checked.Expired[i]
		}
	}
	return messages
}

// checkWanted fails unless the archive has every queue that --queue names.
func (x *restoration) checkWanted(definitions object) error {
	vhostsOf := map[string][]string{}
	for _, q := range sectionItems(definitions, "queues") {
		name := text(q["name"])
		vhostsOf[name] = append(vhostsOf[name], text(q["vhost"]))
	}
	var problems []string
	for _, name := range x.wanted {
		key := queueKey{x.vhost, name}
		switch {
		case !slices.Contains(vhostsOf[name], x.vhost):
			problems = append(problems, fmt.Sprintf("the archive has no %s%s", key, x.hintFor(name, vhostsOf)))
		case isRetired(name): // a retired queue takes messages only while all links are paused
			problems = append(problems, fmt.Sprintf("%s is a retired queue, which can be restored only with the whole archive", key))
		case x.lacksMessagesOf(key):
			problems = append(problems, fmt.Sprintf("the archive lacks the messages of %s, because a node was down; use another archive", key))
		}
	}
	if len(problems) > 0 {
		return fail(exitData, "%s\nNothing was changed.", firstLines(problems))
	}
	return nil
}

// lacksMessagesOf reports whether a backup with --partial has left out a queue's messages.
func (x *restoration) lacksMessagesOf(key queueKey) bool {
	return slices.ContainsFunc(x.manifest.Missing, func(what string) bool {
		return strings.HasPrefix(what, key.String()) || strings.HasPrefix(what, key.asStream())
	})
}

// hintFor suggests what was meant by a name that the archive lacks. vhostsOf lists the virtual hosts of each queue name.
func (x *restoration) hintFor(name string, vhostsOf map[string][]string) string {
	if others := vhostsOf[name]; len(others) > 0 {
		return fmt.Sprintf("; it has that name in vhost '%s', which --vhost selects", strings.Join(others, "' and '"))
	}
	neighbours := slices.DeleteFunc(slices.Sorted(maps.Keys(vhostsOf)), func(other string) bool { return !slices.Contains(vhostsOf[other], x.vhost) })
	if near, found := Similar(name, neighbours); found {
		return fmt.Sprintf("; did you mean '%s'?", near)
	}
	return ""
}

// wantedDefinitions returns the chosen queues of the archive's definitions, with the bindings that the target can take. The
// bindings whose exchange is gone are noted in x.unbound.
func (x *restoration) wantedDefinitions(archived object, target *importplan.Target) (object, error) {
	if !slices.ContainsFunc(sectionItems(target.Definitions, "vhosts"), func(v map[string]any) bool { return v["name"] == x.vhost }) {
		return nil, fail(exitData, "the node has no vhost '%s', and --queue restores only queues and their bindings. "+
			"Create the vhost first, with 'amqpd ctl add_vhost'. Nothing was changed.", x.vhost)
	}
	var present []struct{ Name string } // unlike the definitions, this list has the built-in exchanges
	if err := x.get(path("exchanges", x.vhost)+"?columns=name", &present); err != nil {
		return nil, err
	}
	exchanges := map[string]bool{}
	for _, exchange := range present {
		exchanges[exchange.Name] = true
	}
	queues, bindings := []any{}, []any{}
	for _, q := range sectionItems(archived, "queues") {
		if x.isWanted(text(q["vhost"]), text(q["name"])) {
			queues = append(queues, q)
		}
	}
	for _, b := range sectionItems(archived, "bindings") {
		switch {
		case b["destination_type"] != "queue" || !x.isWanted(text(b["vhost"]), text(b["destination"])):
		case exchanges[text(b["source"])]:
			bindings = append(bindings, b)
		default:
			x.unbound = append(x.unbound, describeBinding(b))
		}
	}
	return object{"queues": queues, "bindings": bindings}, nil
}

// describeBinding gives all that an operator needs to declare a binding again.
func describeBinding(b map[string]any) string {
	line := fmt.Sprintf("from exchange '%s' to queue '%s' with key '%s'", b["source"], b["destination"], text(b["routing_key"]))
	if arguments, _ := b["arguments"].(map[string]any); len(arguments) > 0 {
		encoded, _ := json.Marshal(arguments) // what was decoded can be encoded
		line += " and arguments " + string(encoded)
	}
	return line
}

// restoreQueues carries out the plan for single queues.
//
// The bindings are added after the streams are loaded, because a publisher's message would otherwise take an offset of the
// archive. They are added before the other queues are loaded, because a message that has expired since the backup is
// dead-lettered at once, and may need a binding to another of the chosen queues.
func (x *restoration) restoreQueues() error {
	queues, _ := json.Marshal(object{"queues": x.plan.Definitions["queues"]}) // what was decoded can be encoded
	bindings, _ := json.Marshal(object{"bindings": x.plan.Definitions["bindings"]})
	err := x.importDefinitions(x.ctx, queues)
	if err == nil && x.flag("replace") {
		err = x.empty(queues)
	}
	if err == nil {
		err = x.loadAll(func(pass int) error {
			if pass != holdings.Queue.Pass {
				return nil
			}
			return x.importDefinitions(x.ctx, bindings)
		})
	}
	if err != nil {
		return fmt.Errorf("%w\nThe restore is incomplete. %s\nKeep --queue when you do, or the whole archive is restored", err, x.advice())
	}
	return x.checkNoneGone()
}

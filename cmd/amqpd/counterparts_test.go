package main

import (
	"regexp"
	"strings"
	"testing"
)

// The help of amqpd ctl points only to commands that exist.
func TestCtl_PointsToRealCommands(t *testing.T) {
	said := func(args ...string) string {
		var out strings.Builder
		run(args, &out, &out)
		return out.String()
	}
	lines := [][]string{{"ctl", "declare_queue"}, {"ctl", "bind_queue"}, {"ctl", "get_messages"}, {"ctl", "move_messages"}, {"ctl", "remove_node"}}
	for _, name := range regexp.MustCompile(`(?m)^   ([a-z_]+)`).FindAllStringSubmatch(said("ctl", "help"), -1) {
		lines = append(lines, []string{"ctl", "help", name[1]})
	}
	pointer, pointers := regexp.MustCompile(`see amqpd (.*) --help`), 0
	for _, line := range lines {
		match := pointer.FindStringSubmatch(said(line...))
		if match == nil {
			continue
		}
		pointers++
		words := strings.Fields(strings.TrimSuffix(match[1], " --operator"))
		if command, _, err := rootCommand().Find(words); err != nil || command.Name() != words[len(words)-1] {
			t.Errorf("%q points to amqpd %s", line, match[1])
		}
	}
	if pointers < 20 {
		t.Errorf("only %d commands point to another", pointers)
	}
}

package main

import (
	"io"
	"strings"
	"testing"
)

func TestHelp_EverySettingHasAGroup(t *testing.T) {
	for _, s := range settings {
		if _, matched := groupOf(s.key); !matched {
			t.Errorf("%s matches no prefix in flagGroups", s.key)
		}
	}
}

func TestHelp_FitsTheWidth(t *testing.T) {
	commands := []string{"", "rabbitmq-server config"}
	for _, c := range rootCommand().Commands() {
		commands = append(commands, c.Name())
	}
	for _, command := range commands {
		var out strings.Builder
		if code := run(strings.Fields(command+" --help"), &out, io.Discard); code != 0 || out.Len() == 0 {
			t.Errorf("amqpd %s --help: exit code %d, %d bytes of output", command, code, out.Len())
		}
		for line := range strings.SplitSeq(out.String(), "\n") {
			if len(line) > helpWidth && !strings.Contains(line, "[--node <node>]") { // RabbitMQ's usage lines are kept whole
				t.Errorf("amqpd %s --help has a line of %d columns: %s", command, len(line), line)
			}
		}
	}
}

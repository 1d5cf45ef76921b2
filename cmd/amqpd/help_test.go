package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"amqpd/internal/config"
)

func TestHelp_EverySettingHasAGroup(t *testing.T) {
	for key := range config.FromFlags(serveCommand().Flags()).Defaults {
		if _, matched := config.GroupOf(key); !matched {
			t.Errorf("%s matches no prefix in config.Groups", key)
		}
	}
}

func TestHelp_FitsTheWidth(t *testing.T) {
	commands := []string{""}
	for _, c := range rootCommand().Commands() {
		commands = append(commands, c.Name())
		for _, verb := range c.Commands() {
			commands = append(commands, c.Name()+" "+verb.Name())
		}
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

func TestHelp_RootIsShort(t *testing.T) {
	var out strings.Builder
	run([]string{"--help"}, &out, io.Discard)
	if lines := strings.Count(out.String(), "\n"); lines > 40 {
		t.Errorf("%d lines:\n%s", lines, &out)
	}
	for _, c := range rootCommand().Commands() {
		if !strings.Contains(out.String(), commandLine(c)) && !slices.Contains(strings.Split(rareCommands, ", "), c.Name()) {
			t.Errorf("%s is missing in commandGroups", c.Name())
		}
	}
	for word := range strings.FieldsSeq(commonSettings) {
		if name, is := strings.CutPrefix(word, "--"); is && serveCommand().Flags().Lookup(name) == nil {
			t.Errorf("there is no flag %s", word)
		}
	}
}

func TestRun_VersionFlag(t *testing.T) {
	var out strings.Builder
	if code := run([]string{"--version"}, &out, io.Discard); code != 0 || out.String() != versionLine()+"\n" {
		t.Errorf("exit code %d, %q", code, &out)
	}
}

// amqpd ctl takes the commands of every tool, and a failure names the directory that was tried.
func TestRun_Ctl(t *testing.T) {
	dir := t.TempDir()
	node, _ := startProcess(t, dir)
	t.Cleanup(func() { node.Wait() }) // the end of the test kills it
	for _, command := range []string{"list_queues", "check_running", "listeners", "await_online_quorum_plus_one", "list_deprecated_features name", "rebalance all", "is_enabled rabbitmq_management"} {
		var out strings.Builder
		if code := run(append([]string{"ctl", "--data-dir", dir}, strings.Fields(command)...), &out, &out); code != 0 {
			t.Errorf("%s: exit code %d, %s", command, code, &out)
		}
	}
	var out strings.Builder
	wrong := t.TempDir()
	if run([]string{"ctl", "--data-dir", wrong, "status"}, &out, &out); !strings.Contains(out.String(), wrong) || strings.Contains(out.String(), "/var/lib") {
		t.Errorf("with a wrong directory: %s", &out)
	}
}

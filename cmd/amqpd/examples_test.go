package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/cli"
	"amqpd/internal/config/exitcode"
)

// explanationWithoutHash matches words behind a command that a shell would pass as arguments.
var explanationWithoutHash = regexp.MustCompile(`(?m)^ *[^ #\n][^#\n]*?[^ #\n] {2,}[^ #\n].*`)

// pastedExamples returns the arguments that amqpd gets when the examples of a command are pasted into bash.
func pastedExamples(t *testing.T, cmd *cobra.Command, dir string) (lines [][]string) {
	if found := explanationWithoutHash.FindString(cmd.Example); found != "" {
		t.Errorf("%s: the explanation needs a #: %s", cmd.CommandPath(), found)
	}
	record := filepath.Join(dir, "arguments")
	script := `export MQ_PASSWORD=x; : > arguments; amqpd() { printf '%s\0' "$@" $'\n' >> arguments; }` + "\n" + strings.ReplaceAll(cmd.Example, "| source", "") + "\nwait"
	shell := exec.Command("bash", "-e", "-c", script)
	shell.Dir = dir
	if out, err := shell.CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", cmd.CommandPath(), err, out)
	}
	text, _ := os.ReadFile(record)
	for line := range strings.SplitSeq(string(text), "\n\x00") {
		if line != "" {
			lines = append(lines, strings.Split(strings.TrimSuffix(line, "\x00"), "\x00"))
		}
	}
	return lines
}

// Each example of each command is a valid command line once a shell has read it. Those that only need a node on this machine
// are also run. They may fail for an object that the node lacks, or wait for messages, but must not be refused as misused.
func TestHelp_ExamplesCanBePasted(t *testing.T) {
	dir, data := t.TempDir(), t.TempDir()
	node, _ := startProcess(t, data)
	t.Cleanup(func() { node.Wait() }) // the end of the test kills it
	for _, name := range []string{"paid.json", "saved.jsonl"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(`{"payload":"x"}`), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(dir, "shop.yaml"), []byte("queues: [{name: orders}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, "copy"), 0o700); err != nil {
		t.Fatal(err)
	}
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		for _, args := range pastedExamples(t, cmd, dir) {
			checkExample(t, args, dir, data)
		}
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	root := rootCommand()
	root.InitDefaultHelpCmd()
	visit(root)
}

func checkExample(t *testing.T, args []string, dir, data string) {
	root := rootCommand()
	root.InitDefaultHelpCmd()
	cmd, rest, err := root.Find(args)
	if err == nil {
		err = cmd.ParseFlags(rest)
	}
	if err == nil && !cmd.DisableFlagParsing {
		err = cmd.ValidateArgs(cmd.Flags().Args())
	}
	if err != nil {
		t.Errorf("amqpd %q: %v", args, err)
	}
	if !cli.Owns(cmd) || strings.Contains(strings.Join(args, " "), "://") {
		return
	}
	run := amqpd(t, args...)
	run.Dir, run.Env = dir, append(run.Env, "AMQPD_DATA_DIR="+data, "XDG_CONFIG_HOME="+dir, "HOME="+dir)
	var out strings.Builder
	run.Stdout, run.Stderr = &out, &out
	if err := run.Start(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = run.Process.Kill() })
	_ = run.Wait()
	if code := run.ProcessState.ExitCode(); code == exitcode.Usage {
		t.Errorf("amqpd %q: exit code %d\n%s", args, code, &out)
	}
}

package cli_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"amqpd/internal/cli"
	"amqpd/internal/plumbing/terminal"
)

// questionWatcher is a screen that calls a function when a command asks its question.
type questionWatcher func()

func (asked questionWatcher) Write(text []byte) (int, error) {
	if bytes.Contains(text, []byte("[y/N]")) {
		asked()
	}
	return len(text), nil
}

// terminalSaying returns a pseudo-terminal on which a line has been typed.
func terminalSaying(t *testing.T, line string) *os.File {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	keyboard, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	t.Cleanup(func() { _ = keyboard.Close() })
	check(unix.IoctlSetPointerInt(int(keyboard.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetInt(int(keyboard.Fd()), unix.TIOCGPTN)
	check(err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	t.Cleanup(func() { _ = tty.Close() })
	_, err = fmt.Fprintln(keyboard, line)
	check(err)
	return tty
}

func TestApply_JudgesLossesAgainAfterItsQuestion(t *testing.T) {
	n := startNode(t)
	n.applies("queues: [{name: q}, {name: old}]\n", "shop")
	file := filepath.Join(t.TempDir(), "shop.yaml")
	if err := os.WriteFile(file, []byte("queues: [{name: q, arguments: {x-max-length: 1}}]\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	applyAndAgree := func(meanwhile func()) error {
		root := &cobra.Command{Use: "amqpd", SilenceErrors: true, SilenceUsage: true}
		root.AddCommand(cli.Commands()...)
		root.SetIn(terminalSaying(t, "y"))
		root.SetOut(new(bytes.Buffer))
		root.SetErr(terminal.Writer{Raw: questionWatcher(meanwhile)})
		root.SetArgs([]string{"--data-dir", n.dir, "apply", file, "--name", "shop", "--prune"})
		return root.ExecuteContext(t.Context())
	}
	err := applyAndAgree(func() { n.fill("q", "a", "b", "c") })
	contains(t, fmt.Sprint(err), "nothing was changed")
	n.holds("q", "a", "b", "c")

	n.ok("queue", "purge", "q", "--yes")
	if err := applyAndAgree(func() {}); err != nil {
		t.Errorf("a plan that is still harmless is refused: %v", err)
	}
}

package main

import (
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"

	"amqpd/internal/plumbing/terminal"
)

// ignoresHangup is true if the process was started with SIGHUP ignored, as by nohup. It is set before main ignores the signal.
var ignoresHangup = signal.Ignored(syscall.SIGHUP)

// hasTerminal is true if a standard stream of the process is a terminal.
var hasTerminal = terminal.Is(os.Stdin) || terminal.Is(os.Stdout) || terminal.Is(os.Stderr)

// endsWithHangup reports whether SIGHUP ends a command. A closed terminal sends that signal, but so do log rotation scripts,
// to every amqpd process. Most commands go on, because a lost SSH connection must not leave a restore, a migration or a
// switchover half done, nor end the wait that fences an old site. Those end that take messages, or would never end by themselves.
func endsWithHangup(cmd *cobra.Command, onTerminal bool) bool {
	switch cmd.CommandPath() {
	case "amqpd publish", "amqpd consume": // their streams are often pipes, and a forgotten consumer takes an application's messages
		return true
	case "amqpd events", "amqpd queue discard":
		return onTerminal
	}
	return false
}

// endWithTerminal turns the first SIGHUP into SIGTERM, which these commands treat as they treat Ctrl-C. A closed terminal often
// sends SIGHUP twice, and a second SIGTERM would kill the command while it cleans up.
func endWithTerminal(cmd *cobra.Command) (stop func()) {
	if ignoresHangup || !endsWithHangup(cmd, hasTerminal) {
		return func() {}
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	done := make(chan struct{})
	go func() {
		select {
		case <-hangups:
			_ = syscall.Kill(os.Getpid(), syscall.SIGTERM) // a process may always signal itself
		case <-done:
		}
	}()
	return func() { close(done) }
}

package main

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"amqpd/internal/config"
	"amqpd/internal/rabbitmq/rabbitenv"
)

// programs lists the RabbitMQ programs that this binary replaces. Each is also a subcommand.
var programs = []string{"rabbitmq-server", "rabbitmqctl", "rabbitmq-diagnostics", "rabbitmq-plugins", "rabbitmq-queues", "rabbitmq-streams", "rabbitmq-upgrade"}

// byName returns the command line's arguments. If the binary was run through a symlink named after a
// RabbitMQ program, that name is prepended as the subcommand.
func byName(args []string) []string {
	name := filepath.Base(args[0])
	if !slices.Contains(programs, name) {
		return args[1:]
	}
	args = args[1:]
	if name == "rabbitmq-server" {
		args = forErlang(args)
	}
	return append([]string{name}, args...)
}

// rabbitmqServerCommand runs a node as a drop-in replacement for RabbitMQ.
func rabbitmqServerCommand() *cobra.Command {
	cmd := serveCommand()
	cmd.Use = "rabbitmq-server"
	cmd.Short = "Run the broker with RabbitMQ's files and directories"
	cmd.Long = "Run the broker as a drop-in replacement for a RabbitMQ node: it reads /etc/rabbitmq " +
		"and keeps its\ndata beside RabbitMQ's. A symlink named rabbitmq-server does the same.\n\n" + settingsHelp
	show := configCommand()
	useRabbitDefaults(cmd)
	useRabbitDefaults(show)
	cmd.AddCommand(show)
	detached := cmd.Flags().Bool("detached", false, "run in the background")
	cmd.Args = cobra.ArbitraryArgs
	serve := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			fmt.Fprintf(cmd.ErrOrStderr(), "amqpd: ignoring %q, as RabbitMQ does; --config names a configuration file\n", args)
		}
		if *detached {
			return startDetached(cmd)
		}
		c, err := config.Load(config.FromFlags(cmd.Flags()))
		if err != nil { // serve reports the error
			return serve(cmd, args)
		}
		pid := pidFile{path: c.PIDFile}
		if err := pid.write(); err != nil {
			fmt.Fprintln(cmd.ErrOrStderr(), "amqpd: rabbitmqctl wait will not find this node:", err)
		}
		err = serve(cmd, args)
		switch {
		case err != nil:
			pid.giveBack()
		case !c.KeepsPIDFile:
			pid.remove()
		}
		return err
	}
	return cmd
}

// useRabbitDefaults gives a command's flags RabbitMQ's defaults. They then apply to any data directory and settings file.
func useRabbitDefaults(cmd *cobra.Command) {
	defaults := maps.Clone(config.RabbitDefaults)
	defaults[config.FileFlag] = rabbitenv.UsualDir
	for key, value := range defaults {
		flag := cmd.Flags().Lookup(key)
		flag.DefValue = value
		_ = flag.Value.Set(value) // it only stores the text
	}
}

// forErlang removes the arguments that rabbitmq-server passes to Erlang, such as -rabbit heartbeat 60,
// and appends them to RABBITMQ_SERVER_START_ARGS, from which settings are read. -detached becomes
// --detached.
func forErlang(args []string) []string {
	from := slices.IndexFunc(args, func(a string) bool {
		return len(a) > 2 && (a[0] == '+' || a[0] == '-' && a[1] != '-')
	})
	if from < 0 {
		return args
	}
	ours := slices.Clone(args[:from])
	theirs := slices.DeleteFunc(slices.Clone(args[from:]), func(a string) bool { return a == "-detached" })
	if len(theirs) < len(args)-from {
		ours = append(ours, "--detached")
	}
	os.Setenv("RABBITMQ_SERVER_START_ARGS", strings.TrimSpace(os.Getenv("RABBITMQ_SERVER_START_ARGS")+" "+strings.Join(theirs, " ")))
	return ours
}

const (
	// detachedVariable tells a detached node that its parent waits on descriptor 3.
	detachedVariable = "_AMQPD_DETACHED"
	// detachedWait limits that wait, because a node may need others that the caller has yet to start.
	detachedWait = 10 * time.Second
)

// releaseParent lets the process that has detached this one exit.
func releaseParent() {
	if os.Getenv(detachedVariable) != "" {
		os.Unsetenv(detachedVariable)
		parent := os.NewFile(3, "parent")
		_, _ = parent.Write([]byte{1}) // it may have stopped waiting
		_ = parent.Close()
	}
}

// startDetached runs the same command in a new session. It waits until that node is ready, because scripts go on
// with a command at once.
func startDetached(cmd *cobra.Command) error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("cannot find this program: %w", err)
	}
	again := slices.DeleteFunc(slices.Clone(givenArguments[1:]), func(a string) bool { return strings.HasPrefix(a, "-detached") || strings.HasPrefix(a, "--detached") })
	behind := exec.Command(self, again...)
	behind.Args[0] = givenArguments[0]
	behind.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	ready, theirs, err := os.Pipe()
	if err != nil {
		return err
	}
	defer ready.Close()
	behind.ExtraFiles, behind.Env = []*os.File{theirs}, append(os.Environ(), detachedVariable+"=1")
	if err := errors.Join(behind.Start(), theirs.Close(), ready.SetReadDeadline(time.Now().Add(detachedWait))); err != nil {
		return err
	}
	if _, err := ready.Read(make([]byte, 1)); err == io.EOF { // RabbitMQ exits with 0 in this case too
		fmt.Fprintln(cmd.ErrOrStderr(), "amqpd: the node has exited; start it without -detached to see why")
		return behind.Process.Release()
	}
	fmt.Fprintf(cmd.OutOrStdout(), "started as process %d\n", behind.Process.Pid)
	return behind.Process.Release()
}

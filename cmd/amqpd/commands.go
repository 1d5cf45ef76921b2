package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"amqpd/internal/cli"
	"amqpd/internal/cli/ctl"
	"amqpd/internal/config"
	"amqpd/internal/config/exitcode"
	"amqpd/internal/config/parse"
	"amqpd/internal/plumbing/logfile"
	"amqpd/server"
)

// rootCommand builds the command tree. Without a subcommand it runs the broker.
func rootCommand() *cobra.Command {
	root := serveCommand()
	root.Use = "amqpd"
	root.Short = "A message broker for RabbitMQ's clients"
	root.Long = "amqpd is a message broker for RabbitMQ's clients: AMQP 0-9-1 and 1.0, MQTT, STOMP and streams."
	root.Example = examples
	addVersionFlag(root)
	root.SetHelpFunc(printHelp)
	root.SetHelpCommand(helpCommand())
	root.SilenceErrors = true
	root.SilenceUsage = true
	root.CompletionOptions.DisableDefaultCmd = true
	root.SetFlagErrorFunc(flagError)
	root.AddCommand(serveCommand(), rabbitmqServerCommand(), benchCommand(), checkCommand(), damagedCommand(), configCommand(), versionCommand(), completionCommand())
	root.AddCommand(ctlCommands()...)
	root.AddCommand(cli.Commands()...)
	return root
}

// settingsHelp explains the precedence of the sources. It is part of the help of each command that
// takes settings.
const settingsHelp = "Each setting is a flag, an environment variable (--data-dir is AMQPD_DATA_DIR) " +
	"and a key in the\nYAML or TOML file named by --config. Flags override the environment, which overrides the " +
	"file."

// toolsHelp names the hidden commands.
const toolsHelp = "RabbitMQ's tools are commands too, or symlinks to amqpd: rabbitmqctl, rabbitmq-diagnostics,\n" +
	"rabbitmq-plugins, rabbitmq-queues, rabbitmq-streams and rabbitmq-upgrade. Each has its own --help."

// serveCommand runs a node.
func serveCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run the broker (the default command)",
		Long:  "Run the broker until SIGTERM or SIGINT.\n\n" + settingsHelp,
		Args:  noArguments,
	}
	config.AddFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		stderr := cmd.ErrOrStderr()
		if stderr == os.Stderr {
			stderr = splitStandardError()
		}
		signal.Ignore(syscall.SIGPIPE) // keep running if the log's reader exits
		signals := make(chan os.Signal, 4)
		signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
		defer signal.Stop(signals)
		in := servedNode(cmd)
		withdraw, err := recordStart(in)
		defer withdraw()
		if err != nil {
			fmt.Fprintln(stderr, "amqpd: commands in this container will not know the node's flags:", err)
		}
		s, err := server.Start(context.Background(), server.Options{Settings: in.Flags, Log: stderr, Process: &server.Process{
			Version: version, Defaults: in.Defaults, Stdout: cmd.OutOrStdout(), Signals: signals, Profiles: profiles(), Exit: exitFatally,
		}})
		if errors.Is(err, server.ErrStopped) {
			return nil
		}
		if err != nil {
			return err
		}
		releaseParent()
		return s.Wait()
	}
	return cmd
}

// exitFatally exits because the disk can no longer be trusted. Only a restart can find out what is on it.
func exitFatally(err error) {
	logfile.LastLine(os.Stderr, "FATAL: "+err.Error())
	os.Exit(exitcode.Failed)
}

// ctlCommands returns the commands implemented by package ctl, which parses its own flags: RabbitMQ's
// tools, which can also be run through a symlink, and amqpd ctl, which has the commands of all of them.
func ctlCommands() (list []*cobra.Command) {
	for _, one := range []struct{ use, tool, short string }{
		{"ctl", "amqpd ctl", "Run any command of rabbitmqctl and RabbitMQ's other tools on a running node"},
		{"rabbitmqctl", "rabbitmqctl", ""}, {"rabbitmq-diagnostics", "rabbitmq-diagnostics", ""}, {"rabbitmq-plugins", "rabbitmq-plugins", ""},
		{"rabbitmq-queues", "rabbitmq-queues", ""}, {"rabbitmq-streams", "rabbitmq-streams", ""}, {"rabbitmq-upgrade", "rabbitmq-upgrade", ""},
	} {
		list = append(list, &cobra.Command{
			Use: one.use, Short: one.short, Hidden: one.short == "", DisableFlagParsing: true,
			RunE: func(cmd *cobra.Command, args []string) error {
				if code := ctl.Run(one.tool, args, ctl.IO{In: cmd.InOrStdin(), Out: cmd.OutOrStdout(), Err: cmd.ErrOrStderr()}); code != 0 {
					return exitcode.Printed(code)
				}
				return nil
			},
		})
	}
	return list
}

// versionCommand prints the version.
func versionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  noArguments,
		RunE: func(cmd *cobra.Command, _ []string) error {
			fmt.Fprintln(cmd.OutOrStdout(), versionLine())
			return nil
		},
	}
}

// completionCommand prints the script that makes a shell complete commands, flags and names.
func completionCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "completion bash|zsh|fish",
		Short: "Print the script with which a shell completes commands and names",
		Long: "Print the script with which a shell completes commands, flags, and the names of queues, exchanges,\n" +
			"policies and nodes. bash needs the package bash-completion, and zsh needs compinit.",
		Example: `  source <(amqpd completion bash)        # in ~/.bashrc
  source <(amqpd completion zsh)         # in ~/.zshrc
  amqpd completion fish | source         # in ~/.config/fish/config.fish`,
		ValidArgs:             []string{"bash", "zsh", "fish"},
		DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			switch strings.Join(args, " ") {
			case "bash":
				return cli.WriteBashCompletion(cmd.Root(), cmd.OutOrStdout())
			case "zsh":
				return cmd.Root().GenZshCompletion(cmd.OutOrStdout())
			case "fish":
				return cmd.Root().GenFishCompletion(cmd.OutOrStdout(), true)
			}
			return exitcode.AsUsage(errors.New("name one shell: amqpd completion bash, zsh or fish"))
		},
	}
}

// flagError turns a pflag error into a usage error with a suggestion.
func flagError(cmd *cobra.Command, err error) error {
	if unknown := (*pflag.NotExistError)(nil); errors.As(err, &unknown) && len(unknown.GetSpecifiedName()) > 1 {
		var names []string
		cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
		name := unknown.GetSpecifiedName()
		return exitcode.AsUsage(fmt.Errorf("there is no flag --%s; %s", name, parse.Suggest("--", name, names, "see "+cmd.CommandPath()+" --help")))
	}
	return exitcode.AsUsage(fmt.Errorf("%w; see amqpd --help", err))
}

// noArguments rejects positional arguments, and suggests the closest command for a mistyped one.
func noArguments(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	if cmd.HasSubCommands() {
		var names []string
		for _, c := range cmd.Commands() {
			names = append(names, c.Name())
		}
		hint := parse.Suggest("", args[0], names, "see amqpd --help")
		if ctl.IsCommand(args[0]) {
			hint = "did you mean amqpd ctl " + args[0] + "?"
		}
		return exitcode.AsUsage(fmt.Errorf("there is no command %q; %s", args[0], hint))
	}
	return exitcode.AsUsage(fmt.Errorf("amqpd %s takes no argument, but was given %q; see amqpd %s --help", cmd.Name(), args[0], cmd.Name()))
}

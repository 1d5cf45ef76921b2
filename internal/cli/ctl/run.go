package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli/binnotes"
	"amqpd/internal/plumbing/terminal"
)

// IO holds a command's standard streams.
type IO struct {
	In       io.Reader
	Out, Err io.Writer
}

// The exit codes of RabbitMQ's tools, which are those of sysexits.h.
const (
	exitUsage       = 64
	exitData        = 65
	exitNoUser      = 67
	exitUnavailable = 69
	exitSoftware    = 70
	exitTimeout     = 75
	exitConfig      = 78
)

// failure is a command's error with its exit code. Its text is printed unchanged.
type failure struct {
	code int
	text string
}

// Error returns the text.
func (f *failure) Error() string { return f.text }

// fail returns a failure whose text starts with RabbitMQ's "Error:".
func fail(code int, format string, args ...any) error {
	return &failure{code, "Error:\n" + fmt.Sprintf(format, args...)}
}

// call is one run of a command.
type call struct {
	ctx context.Context
	IO
	options
	tool    string
	command *command
	given   []string // the whole command line
	args    []string // the positional arguments after the command's name
	target  nodeclient.Target
	node    *node

	nodeIsDown bool // nothing listens in any place where the node was sought

	warnedOfOutage bool   // see warnOfOutage
	suggestion     string // a hint to print after the failure

	bin            *binnotes.Watch // see watchBin
	expectsRemoval bool

	inReport bool // the command is a section of a report
}

// Run executes one command line of a tool and returns its exit code.
func Run(tool string, args []string, std IO) int {
	std.Out, std.Err = terminal.Guarded(std.Out), terminal.Guarded(std.Err)
	c := &call{ctx: context.Background(), IO: std, tool: tool, given: args}
	defer func() { c.node.close() }()
	err := c.run()
	// The command's own context has ended, and a command that has failed may have done a part of its work.
	c.bin.Report(context.WithoutCancel(c.ctx), c.Err, c.expectsRemoval && err == nil)
	if err == nil {
		return 0
	}
	f := (*failure)(nil)
	if !errors.As(err, &f) {
		f = &failure{exitUnavailable, "Error:\n" + err.Error()}
	}
	to := c.Err
	if f.code == 0 {
		to = c.Out
	}
	if f.text != "" {
		fmt.Fprintln(to, c.styled(to, nodeclient.HidePasswords(f.text)))
	}
	if f.text != "" && f.code != 0 {
		c.hint(cmp.Or(c.suggestion, c.plainWords(f.text)))
		c.explainOutage()
	}
	return f.code
}

// run finds the command, connects to the node and runs the command.
func (c *call) run() error {
	if err := c.parse(); err != nil {
		return err
	}
	if c.command.run == nil { // help has no function, since it refers to the table that contains it
		return cmp.Or(c.checkGeneralOptions(), c.printHelp())
	}
	if c.help {
		fmt.Fprintln(c.Out, c.styled(c.Out, c.command.help(c.tool)))
		return nil
	}
	err := cmp.Or(c.checkAbsentOptions(), c.checkGeneralOptions())
	if err != nil {
		return err
	}
	switch n := len(c.args); {
	case n < c.command.minArgs:
		return c.misused("not enough arguments.")
	case c.command.maxArgs != anyNumber && n > c.command.maxArgs:
		return c.misused("too many arguments.")
	}
	if err := c.chooseTarget(); err != nil {
		return err
	}
	if c.needsNode() {
		err = c.reach()
		if err != nil && c.command.unreached != nil {
			return c.command.unreached(c, err)
		}
		if err != nil {
			return err
		}
		c.warnOfOutage()
	}
	if c.seconds > 0 {
		ctx, cancel := context.WithTimeout(c.ctx, c.timeout(0))
		defer cancel()
		c.ctx = ctx
	}
	err = c.command.run(c)
	c.hintAtListCommand()
	if err == nil {
		c.namePlace()
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return c.timedOut(c.timeout(0))
	}
	return err
}

// misused returns a usage failure.
func (c *call) misused(why string) *failure {
	return &failure{exitUsage, "Error (argument validation): " + why + c.howTo()}
}

// badArgument returns RabbitMQ's "Bad argument" failure, followed by the reason.
func (c *call) badArgument(why string) error {
	f := c.misused("Bad argument" + why)
	f.code = exitData
	return f
}

// howTo returns the given arguments and the command's usage.
func (c *call) howTo() string {
	return "\nArguments given:\n\t" + strings.Join(c.withoutSecrets(), " ") + "\n\n" + c.command.usage(c.tool)
}

// withoutSecrets returns the command line for an error, which may end up in the log of a job. The cookie is hidden, and so
// are all arguments after the first of a command that takes a password.
func (c *call) withoutSecrets() []string {
	secrets := []string{c.text("erlang-cookie")}
	switch {
	case strings.Contains(c.command.use, "<cleartext_password>"):
		secrets = append(secrets, c.args...)
	case strings.Contains(c.command.use, "<password>") && len(c.args) > 0:
		secrets = append(secrets, c.args[1:]...)
	}
	words := slices.Clone(c.given)
	for i, word := range words {
		if word != "" && slices.Contains(secrets, word) {
			words[i] = "xxxxx"
		} else if strings.HasPrefix(word, "--erlang-cookie=") {
			words[i] = "--erlang-cookie=xxxxx"
		}
	}
	return words
}

// banner announces what the command will do, unless quiet or machine-readable output was requested.
func (c *call) banner(format string, args ...any) {
	if !c.quiet && !c.silent && c.formatter != "json" && c.formatter != "csv" {
		fmt.Fprintf(c.Out, format+"\n", args...)
	}
}

package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"amqpd/internal/exitcode"
	"amqpd/internal/nodeclient"
	"amqpd/internal/operation"
	"amqpd/internal/terminal"
)

// The commands backup, restore, migrate and trace are older than the other commands of this package, and run from
// scripts and timers. So they keep the flags, the error texts and the exit codes of RabbitMQ's tools, with which they
// were released.

// operationCall is one run of such a command.
type operationCall struct {
	operation.Run
	cmd *cobra.Command

	vhost         string // "" unless --vhost is given
	quiet, silent bool
	formatter     string
	seconds       int
}

// idleFlags are the switches and the flag that earlier releases accepted for these commands, although they had no effect.
var idleFlags = []struct{ name, letter, why string }{
	{"longnames", "l", "node names may always contain dots"},
	{"no-table-headers", "", "the command prints no table"},
	{"version", "", "amqpd version prints the version"},
	{"enabled-plugins-file", "", "the command reads no list of plugins"},
}

// newOperation gives cmd the flags that all operations take, and makes it run an action.
func newOperation(cmd *cobra.Command, vhostUsage string, action func(c *operationCall, args []string) error) *cobra.Command {
	c := &operationCall{cmd: cmd}
	flags := cmd.Flags()
	flags.SortFlags = false
	flags.VisitAll(func(f *pflag.Flag) { addNegation(flags, f) })
	flags.StringVarP(&c.vhost, "vhost", "p", "", vhostUsage)
	flags.Lookup("vhost").Hidden = vhostUsage == ""
	common := pflag.NewFlagSet("", pflag.ContinueOnError)
	addTargetFlags(common, &c.Target)
	common.StringVar(&c.Target.Cookie, "erlang-cookie", "", "the cluster's `secret`, for a --node on another machine")
	common.BoolVarP(&c.quiet, "quiet", "q", false, "print only the result and the warnings")
	common.BoolVarP(&c.silent, "silent", "s", false, "the same as --quiet")
	common.StringVar(&c.formatter, "formatter", "", "the `form` of the result: json, or erlang")
	common.IntVarP(&c.seconds, "timeout", "t", 0, "give up after so many `seconds`")
	addCommonFlags(cmd, common)
	for _, idle := range idleFlags {
		if idle.name == "enabled-plugins-file" {
			flags.String(idle.name, "", "")
		} else {
			flags.BoolP(idle.name, idle.letter, false, "")
		}
		flags.Lookup(idle.name).Hidden = true
	}
	flags.BoolP("help", "?", false, "")
	cmd.Annotations = map[string]string{annotation: "operation"}
	cmd.Args = cobra.ArbitraryArgs
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return c.end(flagError(cmd, err)) })
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		defer c.Close()
		err := c.begin(args)
		if err == nil {
			err = action(c, args)
		}
		return c.end(err)
	}
	return cmd
}

// addNegation defines --no-NAME for a switch, as RabbitMQ's tools do.
func addNegation(flags *pflag.FlagSet, f *pflag.Flag) {
	if f.Value.Type() == "bool" {
		flags.BoolFunc("no-"+f.Name, "", func(string) error { return f.Value.Set("false") })
		flags.Lookup("no-" + f.Name).Hidden = true
	}
}

// begin checks the command line, and sets up the run.
func (c *operationCall) begin(args []string) error {
	c.Ctx = c.cmd.Context()
	c.In = c.cmd.InOrStdin()
	c.Out, c.Err = terminal.Guarded(c.cmd.OutOrStdout()), terminal.Guarded(c.cmd.ErrOrStderr())
	c.NoProgress = c.quiet || c.silent
	c.NoBanners = c.NoProgress || c.formatter == "json" || c.formatter == "csv"
	c.Target.DialTimeout = c.timeout()
	c.Target.Lenient = true
	if err := checkArguments(c.cmd, args); err != nil {
		return err
	}
	if c.cmd.Flags().Changed("vhost") && c.vhost == "" { // an empty variable in a script must not widen the command to all virtual hosts
		return operation.Misused("--vhost cannot be empty.")
	}
	for _, idle := range idleFlags {
		c.warnOfIdleFlags(idle.why, idle.name)
	}
	if c.formatter != "json" && c.formatter != "erlang" && c.formatter != "csv" {
		c.warnOfIdleFlags("the command prints no table", "formatter")
	}
	for _, warning := range c.Target.IdleFlags() {
		fmt.Fprintln(c.Err, warning)
	}
	vhost, err := applyContext(c.cmd, &c.Target, c.Err)
	c.vhost = cmp.Or(c.vhost, vhost)
	return err
}

// warnOfIdleFlags says that the named flags have no effect, if they were given.
func (c *operationCall) warnOfIdleFlags(why string, names ...string) {
	for _, name := range names {
		if c.cmd.Flags().Changed(name) {
			fmt.Fprintf(c.Err, "--%s has no effect: %s\n", name, why)
		}
	}
}

func (c *operationCall) timeout() time.Duration {
	return time.Duration(max(c.seconds, 0)) * time.Second
}

// startTimeout makes the run's context end after --timeout.
func (c *operationCall) startTimeout() (stop func()) {
	if c.timeout() == 0 {
		return func() {}
	}
	c.Ctx, stop = context.WithTimeout(c.Ctx, c.timeout())
	return stop
}

// connect connects to the node, and warns if the node has no majority.
func (c *operationCall) connect() error {
	if err := c.Connect(); err != nil {
		return err
	}
	if c.Node.WaitsFor != "" && !c.NoBanners {
		fmt.Fprintln(c.Err, "Warning: "+terminal.Printable(c.Node.WaitsFor))
	}
	return nil
}

// result prints the sentence that ends an operation, in the form that --formatter selects.
func (c *operationCall) result(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	switch c.formatter {
	case "json":
		encoded, _ := json.Marshal(object{"message": text, "result": "ok"}) // strings can always be encoded
		text = string(encoded)
	case "erlang":
		text = "<<" + strconv.Quote(text) + ">>"
	}
	_, err := fmt.Fprintln(c.Out, text)
	return err
}

// end prints an action's error, which may have several lines, and returns its exit code.
func (c *operationCall) end(err error) error {
	if err == nil {
		return nil
	}
	if exitcode.IsUsage(err) {
		err = operation.Misused(err.Error())
	}
	f := &operation.Failure{Code: operation.ExitUnavailable, Text: "Error:\n" + err.Error()}
	if errors.Is(err, context.DeadlineExceeded) && c.timeout() > 0 && c.Node != nil {
		f.Code = operation.ExitTimeout
		f.Text = fmt.Sprintf("Error: operation %s on node %s timed out. Timeout value used: %d", c.cmd.Name(), c.Node.Node, c.timeout().Milliseconds())
	} else {
		_ = errors.As(err, &f)
	}
	to := terminal.Guarded(c.cmd.ErrOrStderr())
	fmt.Fprintln(to, nodeclient.HidePasswords(f.Text))
	if c.Node != nil && c.Node.WaitsFor != "" && (c.NoBanners || !c.Node.Running) { // otherwise connect has said it
		fmt.Fprintln(to, "\n"+terminal.Printable(c.Node.WaitsFor))
	}
	return exitcode.Printed(f.Code)
}

// RunOperation runs a command line of backup, restore, migrate or trace, and returns its exit code.
func RunOperation(args []string, in io.Reader, out, errOut io.Writer) int {
	root := &cobra.Command{Use: "amqpd", SilenceErrors: true, SilenceUsage: true}
	for _, cmd := range []*cobra.Command{backupCommand(), restoreCommand(), migrateCommand(), traceCommand()} {
		root.AddCommand(withoutCurrentContext(cmd))
	}
	root.SetArgs(append([]string{}, args...)) // cobra would replace nil with the arguments of the process
	root.SetIn(in)
	root.SetOut(out)
	root.SetErr(errOut)
	err := root.Execute()
	var code exitcode.Printed
	if err != nil && !errors.As(err, &code) {
		fmt.Fprintln(errOut, err)
		return operation.ExitUsage
	}
	return int(code)
}

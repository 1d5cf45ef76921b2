package ctl

import (
	"errors"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"amqpd/internal/api/nodeclient"
)

// options holds the flags that every command takes.
type options struct {
	vhost         string
	quiet, silent bool
	formatter     string
	noHeaders     bool
	seconds       int // timeout; 0 means none
	help          bool
	pluginList    string
	own           *pflag.FlagSet // all flags, including the command's own
}

// flags returns the set of flags that every command takes.
func (o *options) flags() *pflag.FlagSet {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.Usage = func() {}
	nodeclient.AddFlags(fs)
	fs.StringVarP(&o.vhost, "vhost", "p", "/", "the virtual host")
	fs.BoolVarP(&o.quiet, "quiet", "q", false, "print only the result")
	fs.BoolVarP(&o.silent, "silent", "s", false, "print only the result, without table headers")
	fs.StringVar(&o.formatter, "formatter", "", "json, csv, table, pretty_table, erlang or string")
	fs.BoolVar(&o.noHeaders, "no-table-headers", false, "omit table headers")
	fs.IntVarP(&o.seconds, "timeout", "t", 0, "timeout in seconds")
	fs.BoolVarP(&o.help, "help", "?", false, "show the command's help")
	fs.BoolP("longnames", "l", false, "has no effect: node names may always contain dots")
	fs.StringVar(&o.pluginList, "enabled-plugins-file", "", "the list of enabled plugins")
	return fs
}

// parse parses the command line twice: first to find the command's name, which may be anywhere, and
// then with that command's flags.
func (c *call) parse() error {
	first := new(options).flags()
	first.ParseErrorsAllowlist.UnknownFlags = true
	asksVersion := first.Bool("version", false, "")
	_ = first.Parse(c.given) // invalid values are reported below, once the command is known
	name := first.Arg(0)
	asksHelp, _ := first.GetBool("help")
	switch {
	case name == "" && *asksVersion:
		name = "version"
	case name == "" && asksHelp:
		name = "help"
	}
	i := slices.IndexFunc(c.given, func(arg string) bool { return find(c.tool, arg) != nil })
	if find(c.tool, name) == nil && i > 0 && strings.HasPrefix(c.given[i-1], "-") {
		name = c.given[i] // it was parsed as the value of the preceding flag
	}
	if c.command = find(c.tool, name); c.command == nil {
		return c.unknown(name)
	}
	c.own = c.options.flags()
	c.own.Bool("version", false, "")
	c.command.addFlags(c.own)
	if err := c.own.Parse(c.command.withTruthValues(c.given)); err != nil {
		return c.misused("Invalid options for this command:\n" + optionOf(err))
	}
	c.args = c.own.Args()[min(1, c.own.NArg()):]
	return nil
}

// optionOf names the flag that a pflag error is about.
func optionOf(err error) string {
	if unknown := (*pflag.NotExistError)(nil); errors.As(err, &unknown) {
		dashes := "--"
		if len(unknown.GetSpecifiedName()) == 1 {
			dashes = "-"
		}
		return dashes + unknown.GetSpecifiedName() + " : "
	}
	if bad := (*pflag.InvalidValueError)(nil); errors.As(err, &bad) {
		return "--" + bad.GetFlag().Name + " : " + bad.GetValue()
	}
	return err.Error()
}

// usedFlag matches a flag in a command's usage: its name, its short form, and the start of its value.
var usedFlag = regexp.MustCompile(`--([a-z-]+)(?:\|-(\w))?( "?<)?`)

// addFlags defines the flags that appear in a command's usage, and RabbitMQ's other flags for it.
func (m *command) addFlags(fs *pflag.FlagSet) {
	use := m.fullUse()
	for _, o := range m.absentOptions() {
		use += " " + o.use
	}
	for _, f := range usedFlag.FindAllStringSubmatch(use, -1) {
		name, letter := f[1], f[2]
		if letter == "" {
			letter = m.letters[name]
		}
		switch {
		case fs.Lookup(name) != nil:
		case m.takesTruthValue("--" + name):
			fs.String(name, "", "")
			addNegation(fs, name)
		case f[3] != "":
			fs.StringP(name, letter, "", "")
		default:
			fs.BoolP(name, letter, false, "")
			addNegation(fs, name)
		}
	}
}

// addNegation defines --no-NAME, which RabbitMQ's tools have for every switch.
func addNegation(fs *pflag.FlagSet, name string) {
	fs.BoolFunc("no-"+name, "", func(string) error { return fs.Set(name, "false") })
}

// fullUse returns the usage with all flags that work.
func (m *command) fullUse() string { return strings.TrimSpace(m.use + " " + m.more) }

// takesTruthValue reports whether arg is a switch whose value may follow as a word of its own.
func (m *command) takesTruthValue(arg string) bool {
	return strings.Contains(m.use, "["+arg+" <true|false>]")
}

// withTruthValues gives such a switch the value true where none follows it.
func (m *command) withTruthValues(given []string) []string {
	args := slices.Clone(given)
	for i, arg := range args {
		hasValue := i+1 < len(args) && (args[i+1] == "true" || args[i+1] == "false")
		if m.takesTruthValue(arg) && !hasValue {
			args[i] += "=true"
		}
	}
	return args
}

// text returns the value of one of the command's own flags, or "" if it was not given.
func (c *call) text(flag string) string {
	text, _ := c.own.GetString(flag)
	return text
}

// flag reports whether one of the command's own flags was given.
func (c *call) flag(name string) bool {
	on, _ := c.own.GetBool(name)
	return on
}

// number returns the integer value of one of the command's own flags, or otherwise if it was not
// given.
func (c *call) number(flag string, otherwise int) (int, error) {
	text := strings.TrimSpace(c.text(flag))
	if text == "" {
		return otherwise, nil
	}
	return strconv.Atoi(text)
}

// timeout returns the value of --timeout, or otherwise if it was not given.
func (c *call) timeout(otherwise time.Duration) time.Duration {
	if c.seconds > 0 {
		return time.Duration(c.seconds) * time.Second
	}
	return otherwise
}

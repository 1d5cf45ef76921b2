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
)

// options are the flags that every command takes.
type options struct {
	wanted        string // the node that is meant; "" the one that is found
	vhost         string
	quiet, silent bool
	formatter     string
	noHeaders     bool
	seconds       int // what the command may take; 0 is as long as it likes
	help          bool
	dataDir       string
	url           string
	cookie        string
	own           *pflag.FlagSet // the command's flags, its own among them
}

// flags makes a set of the flags that every command takes.
func (o *options) flags() *pflag.FlagSet {
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.Usage = func() {}
	fs.StringVarP(&o.wanted, "node", "n", "", "the node that is meant")
	fs.StringVarP(&o.vhost, "vhost", "p", "/", "the virtual host")
	fs.BoolVarP(&o.quiet, "quiet", "q", false, "print no more than the answer")
	fs.BoolVarP(&o.silent, "silent", "s", false, "nor the head of a table")
	fs.StringVar(&o.formatter, "formatter", "", "json, csv, table, pretty_table, erlang or string")
	fs.BoolVar(&o.noHeaders, "no-table-headers", false, "print a table without its head")
	fs.IntVarP(&o.seconds, "timeout", "t", 0, "seconds that the command may take")
	fs.BoolVarP(&o.help, "help", "?", false, "tell about the command")
	fs.StringVar(&o.dataDir, "data-dir", "", "the node's data directory")
	fs.StringVar(&o.url, "url", "", "the management API of a node elsewhere, http://user:password@host:15672")
	fs.BoolP("longnames", "l", false, "has no effect: a node's name may have dots in any case")
	fs.StringVar(&o.cookie, "erlang-cookie", "", "the cluster's secret, for a node on another machine")
	return fs
}

// parse reads the command line: first for the name of the command, wherever it stands, then
// for the flags of that.
func (c *call) parse() error {
	first := new(options).flags()
	first.ParseErrorsAllowlist.UnknownFlags = true
	asksVersion := first.Bool("version", false, "")
	_ = first.Parse(c.given) // a value that is none is found below, when there is a command to tell about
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
		name = c.given[i] // it was taken for the value of the flag before it
	}
	if c.command = find(c.tool, name); c.command == nil {
		return c.unknown(name)
	}
	c.own = c.options.flags()
	c.own.Bool("version", false, "")
	c.command.addFlags(c.own)
	if err := c.own.Parse(c.given); err != nil {
		return c.misused("Invalid options for this command:\n" + optionOf(err))
	}
	c.args = c.own.Args()[min(1, c.own.NArg()):]
	return nil
}

// optionOf names the flag that an error of pflag is about.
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

// usedFlag finds a flag in the usage of a command: its name, its letter, and what its value is.
var usedFlag = regexp.MustCompile(`--([a-z-]+)(?:\|-(\w))?( "?<)?`)

// addFlags adds the flags that the usage of a command tells of.
func (m *command) addFlags(fs *pflag.FlagSet) {
	for _, f := range usedFlag.FindAllStringSubmatch(m.use, -1) {
		name, letter := f[1], f[2]
		if letter == "" {
			letter = m.letters[name]
		}
		switch {
		case fs.Lookup(name) != nil:
		case f[3] != "":
			fs.StringP(name, letter, "", "")
		default:
			fs.BoolP(name, letter, false, "")
		}
	}
}

// text is the value of one of the command's own flags, "" where it was not given.
func (c *call) text(flag string) string {
	text, _ := c.own.GetString(flag)
	return text
}

// flag tells whether one of the command's own flags was given.
func (c *call) flag(name string) bool {
	on, _ := c.own.GetBool(name)
	return on
}

// number is the value of one of the command's own flags, otherwise where it was not given.
func (c *call) number(flag string, otherwise int) (int, error) {
	text := strings.TrimSpace(c.text(flag))
	if text == "" {
		return otherwise, nil
	}
	return strconv.Atoi(text)
}

// patience is how long the command may take, otherwise where nobody said.
func (c *call) patience(otherwise time.Duration) time.Duration {
	if c.seconds > 0 {
		return time.Duration(c.seconds) * time.Second
	}
	return otherwise
}

package cli

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"amqpd/internal/nodeclient"
	"amqpd/internal/terminal"
	"amqpd/textfile"
)

// savedContext is a named way to reach a cluster.
type savedContext struct {
	URL      string `json:"url"` // without the user and the password
	User     string `json:"user"`
	Password string `json:"password,omitempty"`
	Vhost    string `json:"vhost,omitempty"`
}

// withLogin returns the URL as --url takes it.
func (s savedContext) withLogin() string {
	u, err := url.Parse(s.URL)
	if err != nil {
		return s.URL // the command refuses it
	}
	u.User = url.UserPassword(s.User, s.Password)
	return u.String()
}

// contextFile has the contexts of the user who runs the command.
type contextFile struct {
	Current  string                  `json:"current,omitempty"`
	Contexts map[string]savedContext `json:"contexts"`

	path string
}

// readContexts reads the file, which need not exist.
func readContexts() (*contextFile, error) {
	f := &contextFile{Contexts: map[string]savedContext{}}
	dir := os.Getenv("XDG_CONFIG_HOME")
	if dir == "" && os.Getenv("HOME") == "" { // a service has no contexts
		return f, nil
	}
	dir = cmp.Or(dir, filepath.Join(os.Getenv("HOME"), ".config"))
	f.path = filepath.Join(dir, "amqpd", "contexts.json")
	info, err := os.Stat(f.path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) { // after su, HOME may be another user's
		return f, nil
	}
	if err != nil {
		return nil, err
	}
	if info.Mode().Perm()&0o077 != 0 {
		return nil, fmt.Errorf("%s has passwords, but other users may read it; run: chmod 600 %[1]s", f.path)
	}
	text, err := textfile.Read(f.path)
	if err == nil {
		text, err = textfile.JSON(text)
	}
	if err == nil {
		err = json.Unmarshal(text, f)
	}
	if err != nil {
		return nil, fmt.Errorf("the contexts in %s cannot be read: %w; correct the file, or remove it", f.path, err)
	}
	if f.Contexts == nil {
		f.Contexts = map[string]savedContext{}
	}
	return f, nil
}

// write replaces the file in one step. Only its owner can read it.
func (f *contextFile) write() error {
	if f.path == "" {
		return errors.New("there is no place for contexts, because neither HOME nor XDG_CONFIG_HOME is set")
	}
	if err := os.MkdirAll(filepath.Dir(f.path), 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(f.path), ".contexts-*")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	encoder := json.NewEncoder(file)
	encoder.SetIndent("", "  ")
	if err := errors.Join(encoder.Encode(f), file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), f.path)
}

func (f *contextFile) names() []string { return slices.Sorted(maps.Keys(f.Contexts)) }

// find returns a context by its name.
func (f *contextFile) find(name string) (savedContext, error) {
	found, exists := f.Contexts[name]
	if !exists {
		return found, fmt.Errorf("there is no context %q; %s", name, suggest(name, f.names(), "see amqpd context list"))
	}
	return found, nil
}

// nodeVariables say where a node is, and so win over a context that no flag names.
var nodeVariables = []string{"AMQPD_URL", "AMQPD_DATA_DIR", "RABBITMQ_NODENAME"}

// overrulingVariable returns the first of nodeVariables that is set, or "".
func overrulingVariable() string {
	for _, name := range nodeVariables {
		if os.Getenv(name) != "" {
			return name
		}
	}
	return ""
}

// chooseContext returns the context that a command line means, or the name "" if it means none. A flag wins over a variable, and a
// variable over the current context. A context is used whole or not at all, so its virtual host never applies to another cluster.
func chooseContext(cmd *cobra.Command, target nodeclient.Target) (name string, chosen savedContext, err error) {
	flag := cmd.Flags().Lookup("context")
	switch {
	case flag.Changed && (target.URL != "" || target.DataDir != ""):
		return "", chosen, usageError("--context names the cluster, so it excludes --url and --data-dir")
	case flag.Changed && flag.Value.String() == "":
		return "", chosen, usageError("--context cannot be empty")
	case !flag.Changed && cmp.Or(target.URL, target.DataDir, target.Node, overrulingVariable()) != "":
		return "", chosen, nil
	}
	file, err := readContexts()
	if err != nil {
		return "", chosen, err
	}
	name = cmp.Or(flag.Value.String(), os.Getenv("AMQPD_CONTEXT"), file.Current)
	if name == "" {
		return "", chosen, nil
	}
	chosen, err = file.find(name)
	return name, chosen, err
}

// onlyNamedContext marks a command that also runs from timers and services, or that must be told its cluster. Only --context
// gives it a context, so that amqpd context use cannot redirect a nightly backup.
const onlyNamedContext = "only-named-context"

// withoutCurrentContext sets onlyNamedContext, and returns the command.
func withoutCurrentContext(cmd *cobra.Command) *cobra.Command {
	cmd.Annotations[onlyNamedContext] = "true"
	return cmd
}

// applyContext completes a target from the context that the command line means, and returns that context's virtual host, if it has one.
func applyContext(cmd *cobra.Command, target *nodeclient.Target, errOut io.Writer) (vhost string, err error) {
	name, chosen, err := chooseContext(cmd, *target)
	ignoresContext := cmd.Annotations[onlyNamedContext] != "" && !cmd.Flags().Changed("context")
	if flag := EmptyTargetFlag(cmd.Flags(), *target); flag != "" && (os.Getenv("AMQPD_URL") != "" || (name != "" && !ignoresContext)) {
		return "", usageError("--%s is empty; leave the flag out if you mean the cluster of AMQPD_URL or of the context", flag)
	}
	if ignoresContext {
		if name != "" && terminal.Is(errOut) {
			fmt.Fprintf(errOut, "%s does not use the current context; add --context %s if you mean that cluster.\n", cmd.CommandPath(), terminal.Printable(name))
		}
		return "", nil
	}
	if name == "" || err != nil {
		return "", err
	}
	target.URL = chosen.withLogin()
	return chosen.Vhost, nil
}

// EmptyTargetFlag returns the flag that was meant to name the node, but is empty, as after a mistyped variable in a script.
// It returns "" if there is no such flag, or if another flag names the node.
func EmptyTargetFlag(flags *pflag.FlagSet, target nodeclient.Target) string {
	if cmp.Or(target.URL, target.DataDir, target.Node) != "" {
		return ""
	}
	for _, name := range []string{"url", "data-dir", "node"} {
		if flag := flags.Lookup(name); flag != nil && flag.Changed && flag.Value.String() == "" {
			return name
		}
	}
	return ""
}

package nodeclient

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"amqpd/internal/plumbing/spelling"
	"amqpd/internal/plumbing/textfile"
)

// Context is a named way to reach a cluster.
type Context struct {
	URL      string `json:"url"` // without the user and the password
	User     string `json:"user"`
	Password string `json:"password,omitempty"`
	Vhost    string `json:"vhost,omitempty"`
}

// WithLogin returns the URL as --url takes it.
func (s Context) WithLogin() string {
	u, err := url.Parse(s.URL)
	if err != nil {
		return s.URL // the command refuses it
	}
	u.User = url.UserPassword(s.User, s.Password)
	return u.String()
}

// choice returns the context as the target of a command.
func (s Context) choice() Choice { return Choice{Target: Target{URL: s.WithLogin()}, Vhost: s.Vhost} }

// describe returns the context's name with the place to which the context leads.
func (s Context) describe(name string) string {
	if s.Vhost == "" {
		return fmt.Sprintf("%s (%s)", name, s.URL)
	}
	return fmt.Sprintf("%s (%s, virtual host %s)", name, s.URL, s.Vhost)
}

// ContextFile has the contexts of the user who runs the command.
type ContextFile struct {
	Current  string             `json:"current,omitempty"`
	Contexts map[string]Context `json:"contexts"`

	Path string `json:"-"`
}

// ReadContexts reads the file, which need not exist.
func ReadContexts() (*ContextFile, error) {
	f := &ContextFile{Contexts: map[string]Context{}}
	dir := os.Getenv("XDG_CONFIG_HOME")
	if dir == "" && os.Getenv("HOME") == "" { // a service has no contexts
		return f, nil
	}
	dir = cmp.Or(dir, filepath.Join(os.Getenv("HOME"), ".config"))
	f.Path = filepath.Join(dir, "amqpd", "contexts.json")
	info, err := os.Stat(f.Path)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.ENOTDIR) { // after su, HOME may be another user's
		return f, nil
	}
	if err != nil {
		return nil, err
	}
	if info.Mode().Perm()&0o077 != 0 {
		return nil, fmt.Errorf("%s has passwords, but other users may read it; run: chmod 600 %[1]s", f.Path)
	}
	text, err := textfile.Lines(f.Path)
	if err == nil {
		text, err = textfile.JSON(text)
	}
	if err == nil {
		err = json.Unmarshal(text, f)
	}
	if err != nil {
		return nil, fmt.Errorf("the contexts in %s cannot be read: %w; correct the file, or remove it", f.Path, err)
	}
	if f.Contexts == nil {
		f.Contexts = map[string]Context{}
	}
	return f, nil
}

// Write replaces the file in one step. Only its owner can read it.
func (f *ContextFile) Write() error {
	if f.Path == "" {
		return errors.New("there is no place for contexts, because neither HOME nor XDG_CONFIG_HOME is set")
	}
	if err := os.MkdirAll(filepath.Dir(f.Path), 0o700); err != nil {
		return err
	}
	file, err := os.CreateTemp(filepath.Dir(f.Path), ".contexts-*")
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())
	encoder := json.NewEncoder(file)
	encoder.SetIndent("", "  ")
	if err := errors.Join(encoder.Encode(f), file.Sync(), file.Close()); err != nil {
		return err
	}
	return os.Rename(file.Name(), f.Path)
}

// Names returns the names of the contexts, sorted.
func (f *ContextFile) Names() []string { return slices.Sorted(maps.Keys(f.Contexts)) }

// Find returns a context by its name.
func (f *ContextFile) Find(name string) (Context, error) {
	found, exists := f.Contexts[name]
	if exists {
		return found, nil
	}
	if near, isNear := spelling.Similar(name, f.Names()); isNear {
		return found, fmt.Errorf("there is no context %q; did you mean %q?", name, near)
	}
	return found, fmt.Errorf("there is no context %q; see amqpd context list", name)
}

// savedContext returns a context of the file by its name.
func savedContext(name string) (Context, error) {
	file, err := ReadContexts()
	if err != nil {
		return Context{}, err
	}
	return file.Find(name)
}

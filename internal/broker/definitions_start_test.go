package broker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"amqpd/internal/cluster/meta"
)

// defined lists the names of the users and virtual hosts.
func defined(b *Broker) string {
	var names []string
	for u := range b.Definitions().Users() {
		names = append(names, u.Name)
	}
	names = append(names, "in")
	for v := range b.Definitions().Vhosts() {
		names = append(names, v.Name)
	}
	return strings.Join(names, " ")
}

// The defaults of a first start depend on what the definitions file contains.
func TestFirst_BesideDefinitions(t *testing.T) {
	t.Parallel()
	const boss = `{"users":[{"name":"boss","password":"s3cret","tags":"administrator"}]`
	for _, c := range []struct {
		name    string
		files   map[string]string
		def     Default
		defined string
	}{
		{"nothing", nil, Default{}, "guest in /"},
		{"defaults of one's own", nil, Default{User: "app", Vhost: "shop"}, "app in shop"},
		{"users and virtual hosts", map[string]string{"a.json": boss + `,"vhosts":[{"name":"app"}]}`}, Default{User: "x"}, "boss in app"},
		{"users alone", map[string]string{"a.json": "\xef\xbb\xbf" + boss + ", } // ours"}, Default{}, "boss in /"},
		{"no users", map[string]string{"a.json": `{"vhosts":[{"name":"app"}]}`}, Default{User: "x"}, "x in / app"},
		{"a folder", map[string]string{
			"20.json": `{"permissions":[{"user":"boss","vhost":"app","configure":"","write":"","read":""}]}`,
			"10.json": boss + `,"vhosts":[{"name":"app"}]}`, ".old.json": "{", "sub/x": "{",
		}, Default{}, "boss in app"},
	} {
		dir := t.TempDir()
		for name, text := range c.files {
			path := filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		o := Options{DataDir: t.TempDir(), Default: c.def}
		if c.files != nil {
			o.Definitions = dir
		}
		for _, start := range []string{"first", "second"} {
			b := open(t, o)
			if got := defined(b); got != c.defined {
				t.Errorf("%s, %s start: %s, want %s", c.name, start, got, c.defined)
			}
			stop(t, b)
		}
	}
}

// An invalid definitions file fails the start, is named in the error, and leaves nothing behind.
func TestFirst_RefusedDefinitions(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "d.json")
	for text, want := range map[string]string{
		"{\n\"vhosts\": [}": "line 2, column 12",
		`{"vhosts":[{"name":"v"}],"queues":[{"name":"history","vhost":"v","arguments":{"x-queue-type":"ledger"}}]}`: "queue 'history' in vhost 'v'",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		dir := t.TempDir()
		_, err := Open(Options{DataDir: dir, Definitions: file, PasswordHashing: meta.HashSHA256})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), file) {
			t.Errorf("%s: %v", text, err)
		}
		b := open(t, Options{DataDir: dir})
		if got := defined(b); got != "guest in /" {
			t.Errorf("%s: left %s", text, got)
		}
		stop(t, b)
	}
}

func TestDefinitions_AnUnchangedEntryUndoesNoChangeOfALogin(t *testing.T) {
	t.Parallel()
	o := Options{DataDir: t.TempDir(), Definitions: "text"}
	start := func(password, queue string) *Broker {
		o.DefinitionsText = []byte(`{"vhosts":[{"name":"v"}], "queues":[{"vhost":"v","name":"` + queue + `"}],
			"users":[{"name":"app","password":"` + password + `","tags":""}, {"name":"leaver","password":"` + password + `","tags":""}],
			"permissions":[{"user":"app","vhost":"v","configure":"","write":"","read":".*"}, {"user":"leaver","vhost":"v","configure":"","write":"","read":".*"}]}`)
		return open(t, o)
	}
	check := func(b *Broker, want string) {
		t.Helper()
		view := b.Definitions()
		app, _ := view.User("app")
		_, hasLeaver := view.User("leaver")
		_, appMay := view.Permission("app", "v")
		_, leaverMay := view.Permission("leaver", "v")
		got := fmt.Sprintf("changed %t, leaver %t, permissions %t %t", len(app.Tags) > 0, hasLeaver, appMay, leaverMay)
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
	b := start("first", "q")
	put(t, b, meta.PutUser{User: meta.User{Name: "app", Tags: []string{"changed"}}})
	put(t, b, meta.DeleteUser{Name: "leaver"})
	put(t, b, meta.DeletePermission{User: "app", Vhost: "v"})
	stop(t, b)
	b = start("first", "another")
	check(b, "changed true, leaver false, permissions false false")
	put(t, b, meta.DeleteVhost{Name: "v"})
	stop(t, b)
	b = start("first", "q") // a permission returns with its virtual host
	check(b, "changed true, leaver false, permissions true false")
	stop(t, b)
	b = start("second", "q")
	check(b, "changed false, leaver true, permissions true true")
	stop(t, b)
}

// With SkipUnchanged, a deleted user stays deleted after a restart until the definitions file changes.
func TestDefinitions_SkipUnchanged(t *testing.T) {
	t.Parallel()
	o := Options{DataDir: t.TempDir(), Definitions: "text", SkipUnchanged: true}
	for _, start := range []struct{ users, want string }{{"a", "a in /"}, {"a", "in /"}, {"b", "b in /"}} {
		o.DefinitionsText = []byte(`{"users":[{"name":"` + start.users + `","password_hash":"","tags":""}]}`)
		b := open(t, o)
		if got := defined(b); got != start.want {
			t.Errorf("defined are %s, want %s", got, start.want)
		}
		_ = b.Apply(meta.DeleteUser{Name: start.users})
		stop(t, b)
	}
}

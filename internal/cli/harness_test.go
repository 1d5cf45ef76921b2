package cli_test

import (
	"errors"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/cli"
	"amqpd/internal/config/exitcode"
	"amqpd/server"
)

// TestMain keeps the tests away from the contexts of the person who runs them.
func TestMain(m *testing.M) {
	os.Setenv("XDG_CONFIG_HOME", os.DevNull)
	os.Exit(m.Run())
}

// testNode is a node in the test's process.
type testNode struct {
	*server.Server
	t     testing.TB
	dir   string
	flags []string // tell a command where the node is
}

// startNode starts a node. The settings are pairs of a name and a value.
func startNode(t testing.TB, settings ...string) *testNode {
	t.Helper()
	dir := t.TempDir()
	all := map[string]string{"data-dir": dir, "password-hashing": "rabbit_password_hashing_sha256"} // the default hash is slow on purpose
	for i := 0; i < len(settings); i += 2 {
		all[settings[i]] = settings[i+1]
	}
	s, err := server.Start(t.Context(), server.Options{Settings: all})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Stop() }) // a test may have stopped the node
	return &testNode{Server: s, t: t, dir: dir, flags: []string{"--data-dir", dir}}
}

// api sends a request to the node as an administrator.
func (n *testNode) api(method, path string, body, answer any) {
	n.t.Helper()
	client, err := nodeclient.Target{DataDir: n.dir}.Find(n.t.Context())
	if err != nil {
		n.t.Fatal(err)
	}
	defer client.Close()
	if err := client.Do(n.t.Context(), method, path, body, answer); err != nil {
		n.t.Fatalf("%s %s: %v", method, path, err)
	}
}

// object is a JSON object.
type object = map[string]any

// as creates a user with one tag and all permissions in the virtual host /, and returns the node as that user reaches it by URL.
func (n *testNode) as(tag string) *testNode {
	n.t.Helper()
	n.api(http.MethodPut, "/api/users/"+tag, object{"password": "secret", "tags": tag}, nil)
	n.api(http.MethodPut, "/api/permissions/%2F/"+tag, object{"configure": ".*", "write": ".*", "read": ".*"}, nil)
	remote := *n
	remote.flags = []string{"--url", "http://" + tag + ":secret@" + n.Addr("http")}
	return &remote
}

// result is what a command has printed. The error, if any, ends errOut.
type result struct {
	code        int
	out, errOut string
}

// run runs a command against the node, with the given standard input.
func (n *testNode) run(input string, args ...string) result {
	root := &cobra.Command{Use: "amqpd", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(cli.Commands()...)
	var out, errOut strings.Builder
	root.SetIn(strings.NewReader(input))
	root.SetOut(&out)
	root.SetErr(&errOut)
	root.SetArgs(append(append([]string{}, n.flags...), args...))
	if err := root.ExecuteContext(n.t.Context()); err != nil {
		if code := exitcode.Printed(0); errors.As(err, &code) {
			return result{int(code), out.String(), errOut.String()}
		}
		return result{exitcode.Of(err), out.String(), errOut.String() + err.Error()}
	}
	return result{0, out.String(), errOut.String()}
}

// ok runs a command that must succeed.
func (n *testNode) ok(args ...string) result {
	n.t.Helper()
	r := n.run("", args...)
	if r.code != 0 {
		n.t.Fatalf("%q: exit code %d\n%s%s", args, r.code, r.out, r.errOut)
	}
	return r
}

// fails runs a command that must fail, and say the given text on standard error.
func (n *testNode) fails(text string, args ...string) result {
	n.t.Helper()
	r := n.run("", args...)
	if r.code == 0 || !strings.Contains(r.errOut, text) {
		n.t.Errorf("%q: exit code %d, want a failure with %q\n%s%s", args, r.code, text, r.out, r.errOut)
	}
	return r
}

// contains checks that a text has all the parts. Any run of white space counts as one space.
func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(text), " "), part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

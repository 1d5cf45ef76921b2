package rabbitenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestRun_CountsWhatTheScriptAssigns(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	included := write("included", "NODENAME=inherited\n")
	env := map[string]string{"NODENAME": "inherited", "USERNAME": "ann", "PATH": os.Getenv("PATH")}
	for _, c := range []struct{ script, variable, want string }{
		{"NODENAME=inherited", "NODENAME", "inherited"},
		{"export A=1 NODENAME='inherited'", "NODENAME", "inherited"},
		{". " + included, "NODENAME", "inherited"},
		{"# NODENAME=inherited\nA=1", "NODENAME", ""},
		{"if false; then NODENAME=inherited; fi", "NODENAME", ""},
		{"A=1", "USERNAME", ""},
		{"A=1", "MNESIA_BASE", ""},
		{"MNESIA_BASE=$MNESIA_BASE/one", "MNESIA_BASE", "/var/lib/rabbitmq/mnesia/one"},
		{"MNESIA_BASE=/var/lib/rabbitmq/mnesia", "MNESIA_BASE", "/var/lib/rabbitmq/mnesia"},
		{"NODE_PORT=1\nreturn\nNODE_PORT=2", "NODE_PORT", "1"},
		{"NODE_PORT=1\nexit 0", "NODE_PORT", "1"},
		{"NODE_PORT=1\nfalse", "NODE_PORT", "1"},
		{"echo NODE_PORT=2\nPATH=/nowhere\nNODE_PORT=1", "NODE_PORT", "1"},
		{"RABBITMQ_NODE_PORT=1\nNODE_PORT=2", "NODE_PORT", "1"},
		{"NODE_PORT=2\nRABBITMQ_NODE_PORT=1", "NODE_PORT", "1"},
		{"DEFAULT_USER=$(printenv USERNAME)", "DEFAULT_USER", "ann"},
	} {
		for _, lineEnd := range []string{"\n", "\r\n"} {
			text := strings.ReplaceAll(c.script+"\n", "\n", lineEnd)
			set, err := Run(write(FileName, text), env)
			if got := set[prefix+c.variable]; err != nil || got != c.want {
				t.Errorf("%q: %s is %q, want %q; error: %v", text, c.variable, got, c.want, err)
			}
		}
	}

	_, err := Run(write(FileName, "DEFAULT_PASS=secret\n: ${MISSING:?is not set}\n"), env)
	if err == nil || !strings.Contains(err.Error(), "is not set") || strings.Contains(err.Error(), "secret") {
		t.Errorf("the error of a failing script is: %v", err)
	}
}

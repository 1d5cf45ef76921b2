package rabbitenv

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// useScript makes a text the rabbitmq-env.conf of the tools.
func useScript(t *testing.T, text string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), FileName)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(FileVariable, path)
}

func TestGet(t *testing.T) {
	cookie := filepath.Join(t.TempDir(), "cookie")
	if err := os.WriteFile(cookie, []byte("secret\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	useScript(t, "DISK=/disk\r\nMNESIA_BASE=$DISK/mq\nRABBITMQ_DIST_PORT=1\nNODENAME=file\nERLANG_COOKIE_FILE="+cookie+"\n")
	t.Setenv("RABBITMQ_NODENAME", "environment")
	for names, want := range map[string]string{
		"RABBITMQ_MNESIA_DIR RABBITMQ_MNESIA_BASE": "/disk/mq", "RABBITMQ_DIST_PORT": "1", "RABBITMQ_NODENAME": "environment",
		"RABBITMQ_ERLANG_COOKIE": "secret", "RABBITMQ_LOGS": "",
	} {
		if got := Get(strings.Fields(names)...); got != want {
			t.Errorf("%s is %q, want %q", names, got, want)
		}
	}
}

func TestOfTool_WithABrokenScript(t *testing.T) {
	useScript(t, "NODENAME='unclosed\n")
	t.Setenv("RABBITMQ_DIST_PORT", "2")
	get, err := OfTool()
	if err == nil || !strings.Contains(err.Error(), FileName) || get("RABBITMQ_DIST_PORT") != "2" {
		t.Errorf("the port is %q, and the error %v", get("RABBITMQ_DIST_PORT"), err)
	}
}

package server

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"amqpd/internal/config"
)

// opened calls openLogs and fails the test on error. Logs wait only a second for a write, which may be
// too short on a busy machine, so these tests use a fake clock.
func opened(t *testing.T, c *config.Config, stderr *bytes.Buffer) logs {
	t.Helper()
	l, err := openLogs(c, stderr)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// holds fails the test unless the file at path has exactly these lines, each given by a substring.
func holds(t *testing.T, path string, lines ...string) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil || strings.Count(string(text), "\n") != len(lines) {
		t.Errorf("%s holds %q, %v; want the lines %q", path, text, err, lines)
	}
	for _, line := range lines {
		if !strings.Contains(string(text), line) {
			t.Errorf("%s lacks the line %q", path, line)
		}
	}
}

func TestOpenLogs_LevelAndFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := opened(t, &config.Config{LogLevel: slog.LevelWarn, LogFormat: "json"}, &out)
		l.log.Info("quiet")
		l.log.Warn("loud", "n", 1)
		if err := l.close(); err != nil {
			t.Error(err)
		}
		if got := out.String(); l.audit != nil || strings.Contains(got, "quiet") || !strings.Contains(got, `"msg":"loud","n":1}`) {
			t.Errorf("audit log %v; logged %s", l.audit, got)
		}
	})
}

func TestLogs_ReopenAfterRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := &config.Config{LogFormat: "json", LogLevel: slog.LevelInfo, LogFile: filepath.Join(dir, "log"), AuditLog: filepath.Join(dir, "audit")}
		l := opened(t, c, nil)
		l.log.Info("first")
		l.audit.Info("who")
		l.flush()
		for _, path := range []string{c.LogFile, c.AuditLog} {
			if err := os.Rename(path, path+".1"); err != nil {
				t.Fatal(err)
			}
		}
		l.log.Info("second")
		l.reopen()
		l.log.Info("third")
		l.audit.Info("who else")
		if err := l.close(); err != nil {
			t.Error(err)
		}
		holds(t, c.LogFile+".1", "first", "second")
		holds(t, c.LogFile, "third")
		holds(t, c.AuditLog+".1", "who")
		holds(t, c.AuditLog, "who else")
	})
}

func TestLogs_FailedReopenKeepsTheOldFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "logs")
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		l := opened(t, &config.Config{LogFile: filepath.Join(dir, "log")}, nil)
		if err := os.Rename(dir, dir+".moved"); err != nil {
			t.Fatal(err)
		}
		l.reopen()
		l.log.Info("still here")
		if err := l.close(); err != nil {
			t.Error(err)
		}
		holds(t, filepath.Join(dir+".moved", "log"), "cannot reopen the log file", "still here")
	})
}

// The audit log includes info lines regardless of the log level.
func TestLogs_AuditHasALevelOfItsOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := &config.Config{LogLevel: slog.LevelError, LogFile: filepath.Join(dir, "log"), AuditLog: filepath.Join(dir, "audit")}
		l := opened(t, c, nil)
		l.log.Warn("quiet")
		l.log.Error("loud")
		l.audit.Info("who")
		if err := l.close(); err != nil {
			t.Error(err)
		}
		holds(t, c.LogFile, "loud")
		holds(t, c.AuditLog, "who")
	})
}

func TestOpenLogs_RefusalsNameTheFile(t *testing.T) {
	for _, test := range []struct {
		c    config.Config
		want string
	}{
		{config.Config{LogFile: "/nowhere/log"}, "log-file: cannot append to /nowhere/log: no such file or directory"},
		{config.Config{AuditLog: "/nowhere/audit"}, "audit-log: cannot append to /nowhere/audit: no such file or directory"},
	} {
		if _, err := openLogs(&test.c, &bytes.Buffer{}); err == nil || err.Error() != test.want {
			t.Errorf("got %v; want %s", err, test.want)
		}
	}
}

// A first start logs a few lines that lead a new user to the console. The audit trail has the details.
func TestLog_OfFirstStart(t *testing.T) {
	file := filepath.Join(t.TempDir(), "log")
	n := startConfigured(t, "", "--log-file", file, "--log-level", "info", "--default-user", "ops", "--default-pass", "hidden", "--http-prefix", "/mq")
	text, err := os.ReadFile(file)
	noError(t, err)
	log := string(text)
	for _, want := range []string{"version=1.2.3", "console=http://" + n.address("http") + "/mq/", "login=ops", "Server startup complete"} {
		if strings.Count(log, want) != 1 {
			t.Errorf("the log does not say %s once", want)
		}
	}
	if strings.Count(log, "\n") > 3 || strings.Contains(log, "hidden") || t.Failed() {
		t.Errorf("the log is:\n%s", log)
	}
	n.expect("ops:hidden", "GET http /api/audit", "", 200, "user.put")
}

// Only the directory was given, and it cannot be used. Earlier releases have started with that, so this one must too.
func TestOpenLogs_UnusableDirectoryMeansStandardError(t *testing.T) {
	c, err := config.Load(config.Input{Env: map[string]string{"RABBITMQ_LOG_BASE": "/dev/null/logs"}})
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		var stderr bytes.Buffer
		l := opened(t, c, &stderr)
		if err := l.close(); err != nil || !strings.Contains(stderr.String(), "the log goes to standard error") {
			t.Errorf("the log is %q, and closing it gives %v", stderr.String(), err)
		}
	})
}

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/spf13/pflag"

	"amqpd/internal/config"
	"amqpd/internal/config/exitcode"
)

// unit reads a unit in the folder packaging into a map by key.
func unit(t *testing.T, name string) map[string]string {
	t.Helper()
	text, err := os.ReadFile("../../packaging/" + name)
	if err != nil {
		t.Fatal(err)
	}
	keys := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if key, value, found := strings.Cut(strings.TrimSpace(line), "="); found && !strings.HasPrefix(key, "#") {
			keys[key] = value
		}
	}
	return keys
}

// This test applies the rules of systemd.service(5) for Restart=on-failure and
// RestartPreventExitStatus= to the way the process exits in each situation. It covers more ways to exit
// than test/operations/engines tries under systemd itself.
func TestUnit_RestartsOnlyWhenUseful(t *testing.T) {
	u := unit(t, "amqpd.service")
	if u["Restart"] != "on-failure" || u["StartLimitIntervalSec"] != "0" || !strings.Contains(u["After"]+u["Wants"], "network-online.target") {
		t.Fatalf("the rules are others than this test knows: %v", u)
	}
	never := strings.Fields(u["RestartPreventExitStatus"])
	restarts := func(state *os.ProcessState) bool {
		if status := state.Sys().(syscall.WaitStatus); status.Signaled() {
			return status.Signal() != syscall.SIGTERM && status.Signal() != syscall.SIGHUP
		}
		for _, code := range never {
			if state.String() == "exit status "+code {
				return false
			}
		}
		return !state.Success()
	}
	data := t.TempDir()
	for _, test := range []struct {
		name string
		args []string
		send os.Signal // sent to the running node; nil if it exits on its own
		want bool
	}{
		{"clean stop", nil, syscall.SIGTERM, false},
		{"panic", nil, syscall.SIGUSR1, true},
		{"killed for want of memory", nil, syscall.SIGKILL, true},
		{"address not up yet", []string{"--amqp-listen", "192.0.2.1:5672"}, nil, true},
		{"wrong setting", []string{"--heartbeat", "often"}, nil, false},
		{"certificate missing", []string{"--amqps-listen", "127.0.0.1:0", "--tls-cert", "/nowhere", "--tls-key", "/nowhere"}, nil, false},
		{"two listeners on one port", []string{"--amqp-listen", "127.0.0.1:7", "--pprof-listen", "127.0.0.1:7"}, nil, false},
	} {
		t.Run(test.name, func(t *testing.T) {
			var cmd *exec.Cmd
			if test.send != nil {
				cmd, _ = startProcess(t, data)
				cmd.Process.Signal(test.send)
			} else {
				cmd = amqpd(t, append([]string{"--data-dir", data}, test.args...)...)
				if err := cmd.Start(); err != nil {
					t.Fatal(err)
				}
			}
			err := cmd.Wait()
			if got := restarts(cmd.ProcessState); got != test.want {
				t.Errorf("ended with %v; is started again: %v, want %v", err, got, test.want)
			}
		})
	}
}

// The unit's command line is valid.
func TestUnit_Command(t *testing.T) {
	words := strings.Fields(unit(t, "amqpd.service")["ExecStart"])
	flags := pflag.NewFlagSet("unit", pflag.ContinueOnError)
	config.AddFlags(flags)
	if err := flags.Parse(words[1:]); err != nil || filepath.Base(words[0]) != "amqpd" || flags.NArg() > 0 {
		t.Errorf("%q: %v", words, err)
	}
}

// The standby's unit takes the primary from the environment. It is not restarted if that has a mistake.
func TestUnit_Standby(t *testing.T) {
	u := unit(t, "amqpd-standby.service")
	line := strings.NewReplacer("/var/lib/"+u["StateDirectory"], t.TempDir(), "$STANDBY_FLAGS", "--keep 48h").Replace(u["ExecStart"])
	cmd := amqpd(t, strings.Fields(line)[1:]...)
	cmd.Env = append(cmd.Environ(), "AMQPD_URL=no-url")
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	_ = cmd.Run() // the exit status is checked below
	if cmd.ProcessState.String() != "exit status "+u["RestartPreventExitStatus"] || !strings.Contains(out.String(), "several such URLs") {
		t.Errorf("%s ended with %v: %s", line, cmd.ProcessState, &out)
	}
}

// Log rotation sends SIGHUP to every process named amqpd, and a running check must survive that. The
// test keeps the check waiting for its settings on a named pipe.
func TestRun_CheckOutlivesSIGHUP(t *testing.T) {
	data := t.TempDir()
	pipe := filepath.Join(t.TempDir(), "settings.yaml")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	check := amqpd(t, "check", "--data-dir", data, "--config", pipe)
	if err := check.Start(); err != nil {
		t.Fatal(err)
	}
	in, err := os.OpenFile(pipe, os.O_WRONLY, 0) // blocks until the check opens it
	if err != nil {
		t.Fatal(err)
	}
	check.Process.Signal(syscall.SIGHUP)
	in.Close()
	if err := check.Wait(); check.ProcessState.ExitCode() != exitcode.Refused {
		t.Errorf("ended with %v; want the refusal of a directory without a format", err)
	}
}

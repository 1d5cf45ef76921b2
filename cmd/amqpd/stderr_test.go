package main

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"amqpd/internal/config/exitcode"
)

// muted starts a node whose standard error is a pipe, and returns the read end and the AMQP address.
func muted(t *testing.T, args ...string) (cmd *exec.Cmd, stderr *os.File, address string) {
	t.Helper()
	cmd = amqpd(t, append([]string{"--data-dir", t.TempDir(), "--amqp-listen", "127.0.0.1:0"}, args...)...)
	stderr, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stderr.Close() })
	cmd.Stderr = in
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	in.Close()
	t.Cleanup(func() { cmd.Process.Kill() })
	line, err := bufio.NewReader(out).ReadString('\n')
	match := regexp.MustCompile(` amqp=(\S+)`).FindStringSubmatch(line)
	if match == nil {
		t.Fatalf("the ready line is %q, %v", line, err)
	}
	return cmd, stderr, match[1]
}

// visit connects and disconnects until the resulting log lines fill a pipe.
func visit(t *testing.T, address string) {
	t.Helper()
	for i := range 300 {
		c, err := amqp.Dial("amqp://guest:guest@" + address)
		if err != nil {
			t.Fatalf("after %d connections: %v", i, err)
		}
		if err := c.Close(); err != nil {
			t.Fatalf("after %d connections: %v", i, err)
		}
	}
}

// endsWith waits for a process to exit and checks its exit code.
func endsWith(t *testing.T, cmd *exec.Cmd, code int) {
	t.Helper()
	late := time.AfterFunc(time.Minute, func() { cmd.Process.Kill() })
	defer late.Stop()
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != code {
		t.Errorf("ended with %v; want exit code %d", err, code)
	}
}

// If the log's reader stalls or exits, clients are still served and SIGTERM still stops the node.
func TestLog_NobodyReads(t *testing.T) {
	for _, gone := range []bool{false, true} {
		cmd, stderr, address := muted(t)
		if gone {
			stderr.Close()
		}
		visit(t, address)
		cmd.Process.Signal(syscall.SIGTERM)
		endsWith(t, cmd, 0)
	}
}

// A panic is written to standard error and to the log file, after the earlier log lines. A full pipe
// does not keep the process from exiting.
func TestLog_Panic(t *testing.T) {
	const text = "panic: BUG: this is a test"
	file := filepath.Join(t.TempDir(), "log")
	cmd, stderr, _ := muted(t, "--log-file", file)
	cmd.Process.Signal(syscall.SIGUSR1)
	told, err := io.ReadAll(stderr)
	if err != nil || !strings.Contains(string(told), text) {
		t.Errorf("standard error has %q, %v", told, err)
	}
	endsWith(t, cmd, exitcode.Panic)
	if log, err := os.ReadFile(file); err != nil || !strings.Contains(string(log), "msg=ready") || !strings.Contains(string(log), text) {
		t.Errorf("the log file has %q, %v", log, err)
	}

	if runtime.GOOS != "linux" {
		t.Skip("only on Linux can a panic pass a full pipe")
	}
	cmd, _, address := muted(t)
	visit(t, address)
	cmd.Process.Signal(syscall.SIGUSR1)
	endsWith(t, cmd, exitcode.Panic)
}

// A log on a full disk does not affect clients either.
func TestLog_FullDisk(t *testing.T) {
	if _, err := os.Stat("/dev/full"); errors.Is(err, os.ErrNotExist) {
		t.Skip("this system has no /dev/full")
	}
	cmd, _, address := muted(t, "--log-file", "/dev/full", "--audit-log", "/dev/full")
	visit(t, address)
	cmd.Process.Signal(syscall.SIGTERM)
	endsWith(t, cmd, 0)
}

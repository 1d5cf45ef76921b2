package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"amqpd/internal/plumbing/units"
)

const (
	shell = "/bin/sh"
	// killGrace is the time between SIGTERM and SIGKILL for a command that has exceeded its timeout.
	killGrace = 5 * time.Second
	// pipeGrace is how long a background process of a finished command may go on writing to an output that is no file.
	pipeGrace = time.Second
)

var (
	errKilled     = errors.New("the running commands were killed, and their messages stay in the queue")
	errNoShell    = errors.New("cannot start " + shell)
	errNoBodyFile = errors.New("cannot put the body into a file for the command")
	errNoReader   = errors.New("nothing reads the output of the commands any more, so the messages stay in the queue")
)

// runProcess runs the command once, and returns nil if it has exited with 0 in time. It runs beside the worker's goroutine, so
// it reads only fields that never change.
func (w *worker) runProcess(environment []string, body []byte) error {
	input, err := fileWith(body)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoBodyFile, err)
	}
	defer input.Close()
	process := exec.Command(shell, "-c", "--", w.command)
	process.Env = environment
	process.Stdin = input
	process.Stdout, process.Stderr = w.cmd.OutOrStdout(), w.cmd.ErrOrStderr()
	process.WaitDelay = pipeGrace
	// In a session of its own, the command does not get the terminal's Ctrl-C, and one signal reaches all its children. A mere
	// process group would do that too, but a command that asks for a password on the terminal would then hang instead of fail.
	process.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	exited := make(chan error, 1)
	pid, err := w.start(process, exited)
	if err != nil {
		return fmt.Errorf("%w: %w", errNoShell, err)
	}
	group := -pid
	select {
	case err := <-exited:
		if errors.Is(err, exec.ErrWaitDelay) { // the exit code was 0
			return nil
		}
		return err
	case <-time.After(w.execTimeout):
		endGroup(w.killed, group)
		<-exited
		return fmt.Errorf("not done within the --exec-timeout of %s", units.FormatDuration(w.execTimeout))
	case <-w.killed.Done():
		_ = syscall.Kill(group, syscall.SIGKILL) // fails only if the group has just ended
		<-exited
		return errKilled
	}
}

// start starts a process, and later sends its result to exited.
func (w *worker) start(process *exec.Cmd, exited chan<- error) (pid int, err error) {
	if w.reaper != nil {
		return w.reaper.start(process, exited)
	}
	if err := process.Start(); err != nil {
		return 0, err
	}
	go func() { exited <- process.Wait() }()
	return process.Process.Pid, nil
}

// fileWith returns a file from which a command can read the whole body, even if the worker is killed meanwhile. A pipe would then
// end early, and the command could not tell that from the end of the body.
func fileWith(body []byte) (*os.File, error) {
	file, err := newBodyFile()
	if err != nil {
		return nil, err
	}
	if _, err := file.WriteAt(body, 0); err != nil { // which leaves the position for reading at the start
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

// newUnlinkedFile returns an empty file in the temporary directory, whose name has been removed.
func newUnlinkedFile() (*os.File, error) {
	file, err := os.CreateTemp("", "amqpd-body-")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

// endGroup asks a process group to end, and kills what is left of it after killGrace, or when ctx ends. It watches the whole
// group, because the shell usually ends at once while its children still clean up.
func endGroup(ctx context.Context, group int) {
	ctx, cancel := context.WithTimeout(ctx, killGrace)
	defer cancel()
	for err := syscall.Kill(group, syscall.SIGTERM); err == nil; err = syscall.Kill(group, 0) {
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			_ = syscall.Kill(group, syscall.SIGKILL) // fails only if the group has just ended
			return
		}
	}
}

// isUnrunnable reports whether a failure has the exit code with which a shell says that a program is not executable, or missing.
func isUnrunnable(failure error) bool { return hasExitCode(failure, 126, 127) }

// hasExitCode reports whether a command has failed by ending with one of some exit codes.
func hasExitCode(failure error, codes ...int) bool {
	var exit interface{ ExitCode() int }
	return errors.As(failure, &exit) && slices.Contains(codes, exit.ExitCode())
}

// hasLostReader reports whether an output is a pipe, a socket or a terminal whose other end is closed.
func hasLostReader(output io.Writer) bool {
	file, isFile := output.(*os.File)
	if !isFile {
		return false
	}
	events := []unix.PollFd{{Fd: int32(file.Fd()), Events: unix.POLLOUT}}
	_, _ = unix.Poll(events, 0) // a failure leaves the events empty
	return events[0].Revents&(unix.POLLERR|unix.POLLHUP) != 0
}

// watchTwoSignals returns a context that ends with the first SIGINT or SIGTERM, or with the command's context, and another that
// ends with the second signal. A third signal kills the process.
func (c *call) watchTwoSignals() (first, second context.Context, release func()) {
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	// Ctrl-C also ends the reader of the log, as in "2>&1 | tee log". Without a subscriber, SIGPIPE would then kill the process.
	brokenPipes := make(chan os.Signal, 1)
	signal.Notify(brokenPipes, syscall.SIGPIPE)
	first, endFirst := context.WithCancel(c.ctx)
	second, endSecond := context.WithCancel(context.WithoutCancel(c.ctx))
	go func() {
		defer signal.Stop(signals)
		for _, end := range []func(){endFirst, endSecond} {
			select {
			case <-signals:
			case <-second.Done():
			}
			end()
		}
	}()
	return first, second, func() {
		endSecond()
		signal.Stop(brokenPipes)
	}
}

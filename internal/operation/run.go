package operation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"amqpd/internal/nodeclient"
	"amqpd/internal/terminal"
)

// pollPause is the time between two questions of Wait.
const pollPause = 100 * time.Millisecond

// Run is one run of an operation.
type Run struct {
	Ctx    context.Context
	Target nodeclient.Target
	Node   *nodeclient.Client // nil until Connect has succeeded

	In       io.Reader
	Out, Err io.Writer
	// NoBanners leaves out the lines that say what is being done. NoProgress leaves out the progress bars.
	NoBanners, NoProgress bool
}

// Connect finds the node, and fails unless its broker is running. The caller ends the connection with Close.
func (r *Run) Connect() error {
	node, err := r.Target.Find(r.Ctx)
	if errors.Is(err, nodeclient.ErrBadURL) {
		return Fail(ExitUsage, "%v", err)
	}
	if err != nil {
		return &Failure{ExitUnavailable, UnreachableText(r.Target.Node, err)}
	}
	r.Node = node
	const needsBroker = "Error: this command requires the 'rabbit' app to be running on the target node. "
	switch {
	case node.Booting && node.WaitsFor != "": // start_app would not help
		return &Failure{ExitUsage, needsBroker + "Node " + node.Node + " has been started, and waits for its cluster."}
	case !node.Running:
		return &Failure{ExitUsage, needsBroker + "Start it with 'rabbitmqctl start_app'."}
	}
	return nil
}

// UnreachableText explains why the node with a name, which may be empty, cannot be reached. It begins like the text of
// RabbitMQ's tools, because scripts look for those words.
func UnreachableText(node string, why error) string {
	return fmt.Sprintf(`Error: unable to perform an operation on node '%s'. Please see diagnostics information and suggestions below.

%v

Most common reasons for this are:

 * The node is not running, or not ready yet: see its log
 * Its data directory is another one: name it with --data-dir or AMQPD_DATA_DIR
 * It runs on another machine or in another container: name it with -n rabbit@host and give this command its cookie,
   or name its management API with --url http://user:password@host:15672
 * This user may not reach it: only root and the user that runs the node may`, cmp.Or(node, "amqpd"), why)
}

// Close closes the connection to the node, if there is one.
func (r *Run) Close() {
	if r.Node != nil {
		r.Node.Close()
	}
}

// EndOnSignal makes SIGINT and SIGTERM end the run's context, so that the operation can clean up. A second signal kills
// the process.
func (r *Run) EndOnSignal() (stop func()) {
	r.Ctx, stop = signal.NotifyContext(r.Ctx, os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(r.Ctx, stop)
	return stop
}

// Banner prints a line that says what is being done, unless the operator has asked for quiet output.
func (r *Run) Banner(format string, args ...any) {
	if !r.NoBanners {
		fmt.Fprintf(r.Out, format+"\n", args...)
	}
}

// NewProgress starts a progress bar on standard error, unless the operator has asked for quiet output.
func (r *Run) NewProgress(label string, total int64) *terminal.Progress {
	if r.NoProgress {
		return terminal.NewProgress(io.Discard, label, total)
	}
	return terminal.NewProgress(r.Err, label, total)
}

// Get sends a GET request to the node.
func (r *Run) Get(path string, answer any) error {
	return r.Node.Do(r.Ctx, http.MethodGet, path, nil, answer)
}

// Put sends a PUT request to the node.
func (r *Run) Put(path string, body any) error {
	return r.Node.Do(r.Ctx, http.MethodPut, path, body, nil)
}

// Post sends a POST request to the node.
func (r *Run) Post(path string, body any) error {
	return r.Node.Do(r.Ctx, http.MethodPost, path, body, nil)
}

// Wait calls done until it returns true or an error, or until the timeout expires.
func (r *Run) Wait(timeout time.Duration, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(r.Ctx, timeout)
	defer cancel()
	again := time.NewTicker(pollPause)
	defer again.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-again.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

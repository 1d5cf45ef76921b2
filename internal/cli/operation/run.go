package operation

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"amqpd/internal/api/nodeclient"
	"amqpd/internal/plumbing/terminal"
)

// pollPause is the time between two questions of Wait.
const pollPause = 100 * time.Millisecond

// Run is one run of an operation.
type Run struct {
	Ctx  context.Context
	Node *nodeclient.Client

	In       io.Reader
	Out, Err io.Writer
	// NoBanners leaves out the lines that say what is being done. Quiet also leaves out the progress bars.
	Quiet, NoBanners bool
	// JSON makes Report print a JSON object. All other lines then go to Err.
	JSON bool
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
	if !r.Quiet && !r.NoBanners {
		fmt.Fprintf(r.Text(), format+"\n", args...)
	}
}

// Text returns the stream for the lines that are meant for a person.
func (r *Run) Text() io.Writer {
	if r.JSON {
		return r.Err
	}
	return r.Out
}

// Report announces a finished piece of work with a banner. With JSON, it also prints the result on one line.
func (r *Run) Report(result map[string]any, format string, args ...any) {
	r.Banner(format, args...)
	if r.JSON {
		_ = json.NewEncoder(r.Out).Encode(result) // the command notices a failed write to Out
	}
}

// NewProgress starts a progress bar on standard error, unless the operator has asked for quiet output.
func (r *Run) NewProgress(label string, total int64) *terminal.Progress {
	if r.Quiet {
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

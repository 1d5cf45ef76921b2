package server

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"os"

	"amqpd/internal/config/exitcode"
	"amqpd/internal/plumbing/disk"
)

// Options configure a node. The zero value is a guest on free ports and a temporary directory.
type Options struct {
	// Settings holds values by the names of amqpd's flags, such as "data-dir" or "config".
	Settings map[string]string
	// Log receives the log, unless log-file is set. Nil discards it. A writer that several nodes share must be
	// safe for concurrent use.
	Log io.Writer
	// Process is set for a node that owns its process. Nil makes the node a guest.
	Process *Process

	open opener  // nil means openBroker
	fs   disk.FS // of the store and the Raft log; nil means the system's
}

// Process is what a program hands to the one node that it exists for. That node has amqpd's defaults, reads the
// environment, reports to systemd, and sets the runtime's memory limit and crash output. All fields are optional.
type Process struct {
	// Version is shown to operators.
	Version string
	// Defaults replaces the defaults of settings, by name.
	Defaults map[string]string
	// Stdout receives the line "amqpd ready ...".
	Stdout io.Writer
	// Signals controls the node. SIGHUP reloads it and any other signal stops it. One that arrives during the
	// start or the stop abandons the node as it is, and the program must then exit.
	Signals <-chan os.Signal
	// Profiles is served on pprof-listen. This package does not import net/http/pprof, because that would add
	// routes to the http.DefaultServeMux of every program that embeds a node.
	Profiles http.Handler
	// Exit ends the process when the disk has failed. Without it the node stops as a guest does.
	Exit func(error)
}

// Server is a started node. Its methods may be called concurrently.
type Server struct {
	process *process
	done    chan struct{} // closed when the node has stopped
	err     error         // set before done is closed
}

// Start starts a node and returns when it serves clients. A member of a cluster waits for the others first.
//
// ctx limits only the start. It interrupts that wait, but not the recovery of the data directory. After an
// error, a guest has released its ports and its directory.
func Start(ctx context.Context, o Options) (*Server, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if o.open == nil {
		o.open = openBroker
	}
	c, temporary, err := o.load()
	if err != nil {
		return nil, errors.Join(exitcode.AsUsage(err), os.RemoveAll(temporary))
	}
	p, err := prepare(c, o)
	if err != nil {
		return nil, errors.Join(err, os.RemoveAll(temporary))
	}
	s := &Server{process: p, done: make(chan struct{})}
	go func() {
		defer close(s.done)
		err := p.run(c)
		s.err = cmp.Or(p.breaker.cause(), err, os.RemoveAll(temporary))
	}()
	select {
	case <-p.announced:
		return s, nil
	case <-s.done:
		select {
		case <-p.announced: // it was stopped right after it became ready
			return s, nil
		default:
			return nil, cmp.Or(s.err, ErrStopped)
		}
	case <-ctx.Done():
		p.breaker.trip(p.membership.explain(ctx.Err()))
		return nil, cmp.Or(s.Wait(), ctx.Err())
	}
}

// Addr returns the host:port of a listener, or "" if it is closed. The name is that of its setting without
// "-listen", such as "amqp", "http", "mqtt" or "cluster". Of several addresses it returns the first. The address
// of "cluster" stays after a stop, because the other nodes expect the node there again.
func (s *Server) Addr(listener string) string {
	if listener == "cluster" {
		return s.process.membership.address()
	}
	return s.process.listeners.first(listener + "-listen")
}

// Stop closes the clients' connections, the ports and the data directory, and returns what Wait does. It may be
// called more than once.
func (s *Server) Stop() error {
	s.process.end()
	return s.Wait()
}

// Wait blocks until the node has stopped, and returns why: nil after a clean stop by Stop, a command or a signal,
// and otherwise the failure, such as that of the disk.
func (s *Server) Wait() error {
	<-s.done
	return s.err
}

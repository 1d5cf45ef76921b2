package standby

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"amqpd/internal/api/controlsocket"
	"amqpd/internal/api/nodeclient"
)

// The directory has no password, so a switchover reaches the primary through the running standby. The standby listens on a
// socket in its directory, which only its own user and root can open, and does only what a switchover needs.
const (
	statusPath = "/standby/status"
	pointPath  = "/standby/point"
	closedPath = "/standby/closed"
)

// ClosedRoute is the route of the HTTP API that says whether a cluster is closed to clients, and closes and reopens it.
const ClosedRoute = "/api/closed"

// Serve answers on the socket until ctx ends.
func (f *Follower) Serve(ctx context.Context) error {
	listener, err := controlsocket.Listen(f.Dir)
	if err != nil {
		return err
	}
	routes := http.NewServeMux()
	routes.HandleFunc("GET "+statusPath, func(w http.ResponseWriter, _ *http.Request) { respond(w, f.Status(), nil) })
	routes.HandleFunc("POST "+pointPath, func(w http.ResponseWriter, r *http.Request) {
		point, err := f.completePoint(r.Context())
		respond(w, point, err)
	})
	routes.HandleFunc(closedPath, f.relayClosed)
	server := &http.Server{Handler: routes, ReadHeaderTimeout: connectTimeout, BaseContext: func(net.Listener) context.Context { return ctx }}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

func respond(w http.ResponseWriter, answer any, err error) {
	if err != nil {
		http.Error(w, oneLine(err), http.StatusServiceUnavailable)
		return
	}
	_ = json.NewEncoder(w).Encode(answer) // the command notices an answer that is cut
}

// completePoint takes rounds until one is complete, or fails.
func (f *Follower) completePoint(ctx context.Context) (Point, error) {
	for {
		point, err := f.Round(ctx, true)
		if err != nil || point.Complete {
			return point, err
		}
		if point.Lacking == 0 { // dead letters or delayed messages were on their way
			time.Sleep(100 * time.Millisecond)
		}
	}
}

// relayClosed passes a request for ClosedRoute on to the primary.
func (f *Follower) relayClosed(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(io.LimitReader(r.Body, 1<<16))
	var answer strings.Builder
	if err == nil {
		err = f.WithPrimary(r.Context(), func(node *nodeclient.Client) error {
			answer.Reset()
			return node.Do(r.Context(), r.Method, ClosedRoute, bytes.NewReader(body), &answer)
		})
	}
	respond(w, json.RawMessage(cmp.Or(answer.String(), "null")), err)
}

// WithPrimary calls use with one node of the primary after another, until it succeeds. It does not wait for a round, and it
// passes over a node that belongs to another cluster than the directory's points.
func (f *Follower) WithPrimary(ctx context.Context, use func(*nodeclient.Client) error) error {
	p := primary{targets: f.Primary}
	defer p.close()
	return p.try(ctx, func(node *nodeclient.Client) error {
		known := f.Status()
		if err := known.checkNode(ctx, node); err != nil {
			return err
		}
		return use(node)
	})
}

// Running is a client of the standby that runs in a directory.
type Running struct{ client *nodeclient.Client }

// Reach returns the client for a directory. Its calls fail if no standby runs there.
func Reach(dir string) Running { return Running{nodeclient.OnSocket(dir)} }

func (r Running) call(ctx context.Context, method, path string, answer any) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	defer r.client.Close()
	return r.client.Do(ctx, method, path, nil, answer)
}

// TakePoint has the standby take a complete point now, with the retained messages.
func (r Running) TakePoint(ctx context.Context) (p Point, err error) {
	defer r.client.Close()
	err = r.client.Do(ctx, http.MethodPost, pointPath, nil, &p)
	return p, nodeclient.WithoutURL(err)
}

// Closed sends a request for ClosedRoute to the primary.
func (r Running) Closed(ctx context.Context, method string, body, answer any) error {
	defer r.client.Close()
	return nodeclient.WithoutURL(r.client.Do(ctx, method, closedPath, body, answer))
}

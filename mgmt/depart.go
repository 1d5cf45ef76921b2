package mgmt

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"amqpd/cluster"
)

// errNoPeerOnline is RabbitMQ's error for a node that cannot leave its cluster.
var errNoPeerOnline = errors.New("you cannot leave a cluster if no online nodes are present")

// stopFirst is the end of the error text for removing a running node.
const stopFirst = "is running: stop it first"

// departPause is the polling interval while the peers have not yet noticed that this node stopped.
const departPause = 250 * time.Millisecond

// Depart asks the other cluster members to remove this node. It is called after the broker has
// stopped. The members refuse if this node is the only one with all messages of some queue.
func (s *Server) Depart(ctx context.Context) error {
	for {
		status, reason, err := s.askToForget(ctx)
		switch {
		case errors.Is(err, cluster.ErrAway):
			return fmt.Errorf("%w (%w)", errNoPeerOnline, err)
		case err != nil:
			return err
		case status < 300, status == http.StatusNotFound: // already removed
			return nil
		case !strings.HasSuffix(reason, stopFirst):
			reason, _, _ = strings.Cut(reason, ";") // drop the hint about query parameters
			return errors.New(reason)
		}
		select {
		case <-time.After(departPause):
		case <-ctx.Done():
			return errors.New(reason)
		}
	}
}

// askToForget sends DELETE /api/nodes/{node} for this node to one of the other members.
func (s *Server) askToForget(ctx context.Context) (status int, reason string, err error) {
	name := s.broker.NodeName()
	r, err := http.NewRequestWithContext(ctx, http.MethodDelete, "http://member/", http.NoBody)
	if err != nil {
		return 0, "", err
	}
	r.URL = r.URL.JoinPath("api", "nodes", name)
	r.Header.Set(proxiedUser, name)
	r.Header.Set(proxiedPeer, name)
	r.Header.Set(proxiedOperator, "true")
	transport := &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return s.broker.Cluster().Visit(ctx, serviceHTTP)
		},
		DisableKeepAlives: true,
	}
	answer, err := transport.RoundTrip(r)
	if err != nil {
		return 0, "", err
	}
	defer answer.Body.Close()
	var told struct{ Reason string }
	if answer.StatusCode >= 300 && json.NewDecoder(answer.Body).Decode(&told) != nil {
		told.Reason = answer.Status
	}
	return answer.StatusCode, told.Reason, nil
}

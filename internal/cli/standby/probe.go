package standby

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"sync"
	"sync/atomic"

	"amqpd/internal/api"
	"amqpd/internal/api/nodeclient"
)

// PrimaryState says whether the primary serves clients. A promotion beside a primary that does would have two sites deliver
// the same messages, so only two findings count as "serves no clients": the node itself says so, or its address takes no
// connection. Every other failure, such as a proxy's answer or a certificate that cannot be verified, leaves a doubt.
type PrimaryState struct {
	Serving string   // an address at which clients are served, or ""
	Doubt   string   // why the state of some node is unknown, or ""
	Answers []string // a sentence about each node
}

// ProbePrimary asks all nodes in Status.Primary whether they serve clients, which needs no login. It also asks through the
// standby that runs in dir, if there is one. That standby has a login and the environment of its service, so it may reach a
// primary that this process cannot reach.
func ProbePrimary(ctx context.Context, dir string, addresses []string) PrimaryState {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	probes := make([]probe, len(addresses))
	var asking sync.WaitGroup
	for i, address := range addresses {
		asking.Go(func() { probes[i] = probeNode(ctx, address) })
	}
	var cluster api.Closure
	relayErr := Reach(dir).Closed(ctx, http.MethodGet, nil, &cluster)
	asking.Wait()

	var state PrimaryState
	for _, p := range probes {
		switch {
		case p.serves:
			state.Serving = p.host
			state.Answers = append(state.Answers, fmt.Sprintf("Something serves clients at the primary's address %s.", p.host))
		case p.unknown:
			state.Doubt = p.host + ": " + p.why
			state.Answers = append(state.Answers, fmt.Sprintf("It is unknown whether the primary's node %s serves clients: %s.", p.host, p.why))
		default:
			state.Answers = append(state.Answers, fmt.Sprintf("The primary's node %s serves no clients: %s.", p.host, p.why))
		}
	}
	switch {
	case relayErr == nil && cluster.Closed:
		state.Doubt = ""
		state.Answers = append(state.Answers, "The running standby finds the primary closed.")
	case relayErr == nil && state.Serving == "":
		state.Serving = "the address of the running standby"
		state.Answers = append(state.Answers, "The running standby finds the primary open.")
	case len(addresses) == 0: // the standby has reached the primary without a URL, or its status is lost
		state.Answers = append(state.Answers, "The directory has no URL of the primary, so make sure yourself that the primary serves no clients.")
	}
	return state
}

// probe is the finding about one node of the primary.
type probe struct {
	host            string
	serves, unknown bool
	why             string // unless the node serves clients
}

// probeNode asks the node at a URL whether it serves clients.
func probeNode(ctx context.Context, address string) probe {
	host := address
	if u, err := url.Parse(address); err == nil {
		host = u.Host
	}
	node, err := nodeclient.ForURL(address)
	if err != nil {
		return probe{host: host, unknown: true, why: "it cannot be asked: " + err.Error()}
	}
	defer node.Close()
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) { connected.CompareAndSwap(false, err == nil) }}
	err = node.Do(httptrace.WithClientTrace(ctx, trace), http.MethodGet, "/api/health/checks/is-in-service", nil, nil)
	err = nodeclient.WithoutURL(err)
	dial, _ := errors.AsType[*net.OpError](err)
	switch {
	case err == nil:
		return probe{host: host, serves: true}
	case nodeclient.HasStatus(err, http.StatusServiceUnavailable):
		return probe{host: host, why: fmt.Sprintf("it answers %q", err)}
	case connected.Load() || (dial != nil && dial.Op == "proxyconnect"): // the latter is a failure to reach HTTP_PROXY
		return probe{host: host, unknown: true, why: err.Error()}
	}
	return probe{host: host, why: "it does not answer: " + err.Error()}
}

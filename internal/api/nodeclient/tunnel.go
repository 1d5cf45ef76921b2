package nodeclient

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
)

// A request for TunnelPath upgrades a connection to the control server to TunnelProtocol. The HTTP API's public port has no such route.
const (
	TunnelPath     = "/control/amqp"
	TunnelProtocol = "amqp"
)

// ErrNoTunnel means that the server has no tunnel, as is true of the HTTP API's public port.
var ErrNoTunnel = errors.New("the node cannot carry AMQP over its control socket")

// Tunnel returns a connection on which the node speaks AMQP 0-9-1. That connection accepts any login and has all permissions,
// like the client itself. ctx limits only the request.
func (n *Client) Tunnel(ctx context.Context) (net.Conn, error) {
	var socket net.Conn
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { socket = info.Conn }})
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Base.String()+TunnelPath, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", TunnelProtocol)
	got, err := n.http.Do(request)
	if err != nil {
		return nil, WithoutURL(err)
	}
	if got.StatusCode == http.StatusSwitchingProtocols {
		return upgraded{socket, got.Body}, nil
	}
	defer got.Body.Close()
	if got.StatusCode >= http.StatusInternalServerError {
		return nil, readError(got)
	}
	return nil, ErrNoTunnel
}

// upgraded is a connection that net/http has handed over. Reads go through the response's body, which may have buffered bytes.
type upgraded struct {
	net.Conn
	body io.Reader
}

// Read implements net.Conn.
func (u upgraded) Read(b []byte) (int, error) { return u.body.Read(b) }

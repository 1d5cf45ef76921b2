package control

import (
	"io"
	"net"
	"net/http"

	"amqpd/internal/api/nodeclient"
)

// Dialer opens an AMQP connection inside the process, with all permissions. The audit log names the user and the peer.
type Dialer func(user, peer string) (net.Conn, error)

// caller says who has opened a connection to the server. It is in the context of each request, under callerKey.
type caller struct{ user, peer string }

type callerKey struct{}

// tunnel carries AMQP between a command and the broker. Callers of this server may already do everything, so amqpd publish
// and amqpd consume need no user, and do not depend on the settings of any listener.
func (c *Server) tunnel(w http.ResponseWriter, r *http.Request) {
	if r.Header.Get("Upgrade") != nodeclient.TunnelProtocol {
		http.Error(w, "this route needs the header Upgrade: "+nodeclient.TunnelProtocol, http.StatusUpgradeRequired)
		return
	}
	c.mu.Lock()
	dial := c.dial
	c.mu.Unlock()
	if dial == nil {
		http.Error(w, "the broker is not running", http.StatusServiceUnavailable)
		return
	}
	who, _ := r.Context().Value(callerKey{}).(caller)
	broker, err := dial(who.user, who.peer)
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	defer hangUp(broker)
	command, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer command.Close()
	_, err = io.WriteString(command, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+nodeclient.TunnelProtocol+"\r\n\r\n")
	if err != nil {
		return
	}
	// An error of either copy means that one side has gone, and the other side learns that from its closed connection.
	go func() {
		_, _ = io.Copy(broker, buffered.Reader)
		_ = broker.Close() // the copy below still delivers what the broker has written
	}()
	_, _ = io.Copy(command, broker)
}

// hangUp ends a connection to the broker. During an alarm the broker does not read from a publisher, and would not notice Close.
func hangUp(broker net.Conn) {
	_ = broker.Close()
	if local, canAbort := broker.(interface{ Abort() }); canAbort {
		local.Abort()
	}
}

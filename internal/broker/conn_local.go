package broker

import (
	"fmt"
	"net"
	"sync/atomic"

	"amqpd/amqp"
	"amqpd/internal/auth"
	"amqpd/internal/broker/declare/defs"
	"amqpd/internal/plumbing/socket"
	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp091"
)

// localUser is the name that RabbitMQ shows for a connection inside the node that has no user.
const localUser = "none"

// localMechanism is shown as the SASL mechanism of a connection inside the node.
const localMechanism = "direct"

// localConnections numbers the connections inside the process, whose names must differ.
var localConnections atomic.Uint64

// DialLocal returns an AMQP 0-9-1 connection to this node that needs no socket and no password, for a shovel or a
// federation link. It has the permissions of user. For "" it has all permissions in any virtual host and may
// publish any user_id, so the caller must have checked who asked for it (CheckLinkParameter).
func (b *Broker) DialLocal(user string) (net.Conn, error) {
	return b.DialLocalWith(amqp091.Protocol(), user)
}

// DialLocalWith is DialLocal for another protocol.
func (b *Broker) DialLocalWith(p protocol.Protocol, user string) (net.Conn, error) {
	return b.dialLocal(p, user, nil), nil
}

// DialOperator is DialLocal with all permissions, for a command of an operator. The audit log names who for each queue that the
// connection consumes from, and for each queue or exchange that it publishes to.
func (b *Broker) DialOperator(who Actor) (net.Conn, error) {
	return b.dialLocal(amqp091.Protocol(), "", &operatorCommand{who: who}), nil
}

func (b *Broker) dialLocal(p protocol.Protocol, user string, command *operatorCommand) net.Conn {
	client, server := socket.NewPipe(fmt.Sprintf("link.%d", localConnections.Add(1)), b.initial.NodeName)
	end := &localEnd{Pipe: client}
	newCodec := p.NewCodec
	p.NewCodec = func(pc protocol.Conn) protocol.Codec {
		c := pc.(*conn)
		c.out.DisableTimeout() // a link stops reading for as long as its destination is blocked
		c.login.command = command
		end.server.Store(c)
		return newCodec(localConn{c, user})
	}
	b.start(server, p)
	return end
}

// localEnd is the client's end of a connection inside the process.
type localEnd struct {
	*socket.Pipe
	server atomic.Pointer[conn]
}

// Abort ends the connection, and drops what the node has not read. A node that blocks the client does not notice Close.
func (e *localEnd) Abort() {
	if c := e.server.Load(); c != nil {
		c.hangUp()
	}
}

// localConn is a connection whose user is known without a login.
type localConn struct {
	*conn
	user string
}

func (c localConn) Login(string, []byte) error {
	user := auth.User{Name: localUser, Tags: []string{"impersonator"}}
	if c.user != "" {
		var exists bool
		if user, exists = (defs.Directory{State: c.b.state}).User(c.user); !exists {
			return amqp.AccessRefused(0, "no user '%s'", c.user)
		}
	}
	c.login.user, c.login.mechanism, c.login.operator = user, localMechanism, c.user == ""
	c.login.name.Store(&c.login.user.Name)
	return nil
}

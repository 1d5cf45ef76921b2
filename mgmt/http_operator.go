package mgmt

import (
	"context"
	"crypto/rand"
	"net"

	"amqpd/internal/auth"
	"amqpd/internal/broker"
)

// operator is a caller on the node's own machine who has proved to be root or the owner of the data
// directory. The operator needs no password and may do everything. A request from the operator that
// carries a password is treated as that user's.
type operator struct {
	name string // the system user name
	peer string // describes the calling program in the audit log
}

// operatorKey is the context key of a request's operator.
type operatorKey struct{}

// ForOperator marks requests with the returned context as coming from the operator. The caller must
// have verified that.
func ForOperator(ctx context.Context, name, peer string) context.Context {
	return context.WithValue(ctx, operatorKey{}, &operator{name, peer})
}

// operator returns the request's operator, or nil if there is none.
func (c *call) operator() *operator {
	o, _ := c.r.Context().Value(operatorKey{}).(*operator)
	return o
}

// becomeOperator makes the operator the caller.
func (c *call) becomeOperator(o *operator) {
	c.isOperator = true
	c.user = auth.User{Name: o.name, Tags: []string{"administrator"}}
	c.tags = auth.ParseTags(c.user.Tags)
}

// requester is actor for a change that must not begin after the caller has given up.
func (c *call) requester() broker.Actor {
	if c.batch != nil {
		return c.batch.who
	}
	return c.actor().For(c.caller)
}

// actor returns the caller as it appears in the audit log.
func (c *call) actor() broker.Actor {
	if c.requestID == "" && c.isWrite() {
		c.requestID = rand.Text()
	}
	who := broker.Actor{User: c.user.Name, Peer: c.r.RemoteAddr, Via: "http", Operator: c.isOperator, Operation: c.operation(), Request: c.requestID}
	if o := c.operator(); o != nil {
		who.Peer, who.Via = o.peer, "socket"
	}
	return who
}

// loopback is the address used for the operator.
var loopback = net.IPv4(127, 0, 0, 1)

package mgmt

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"

	"amqpd/broker"
	"amqpd/mgmt/nodes"
)

// agentAndBody returns the caller's agent for the path's virtual host, and the request body.
func (c *call) agentAndBody() (*broker.Agent, body, error) {
	a, err := c.agent()
	if err != nil {
		return nil, nil, err
	}
	b, err := c.body()
	return a, b, err
}

// nodeFor returns the node on which to declare: the one named in the body, or else the local node.
func (c *call) nodeFor(b body) (*nodes.Node, error) {
	name, err := b.text("node", "")
	if err != nil {
		return nil, err
	}
	n, _ := c.s.nodes.Named(cmp.Or(name, c.s.broker.NodeName()))
	if !n.Running {
		return nil, badRequest("Node %s could not be contacted", name)
	}
	return &n, nil
}

// resetBody makes the request body readable again, so that the request can be proxied.
func (c *call) resetBody(b body) error {
	text, err := json.Marshal(b)
	c.r.Body, c.r.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
	return err
}

// flagTo pairs a boolean key of a body with its destination.
type flagTo struct {
	key string
	to  *bool
}

// flags reads several booleans, which default to false.
func (b body) flags(flags ...flagTo) (err error) {
	for _, f := range flags {
		if *f.to, err = b.flag(f.key, false); err != nil {
			return err
		}
	}
	return nil
}

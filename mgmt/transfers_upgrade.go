package mgmt

import (
	"bytes"
	"encoding/json"
	"io"

	"amqpd/internal/broker"
	"amqpd/internal/cluster/meta"
)

// onSourceNode is onQueueNode for a handler whose body is a transfer. A transfer runs on the leader of its source queue. If that node
// still runs release 0.9.0, this node applies the rules that the leader lacks before it passes the request on.
func onSourceNode(handle handler) handler {
	proxied := onQueueNode(handle)
	return func(c *call) error {
		q, err := c.queue()
		if err != nil || c.proxied() {
			return proxied(c)
		}
		leader := c.s.nodes.NodeOf(q)
		if !c.s.broker.RunsEarlierRelease(leader) {
			return proxied(c)
		}
		if err := c.prepareForEarlierRelease(q, leader); err != nil {
			return err
		}
		return proxied(c)
	}
}

// prepareForEarlierRelease checks the transfer in the request's body, and spells out the default that release 0.9.0 does not share.
func (c *call) prepareForEarlierRelease(source *meta.Queue, leader string) error {
	b, err := c.body()
	if err != nil {
		return err
	}
	ask, err := b.transfer()
	if err != nil {
		return err
	}
	ask.Queue = source.Name
	if c.s.broker.MayReachDropHead(source.Vhost, &ask) {
		return badRequest("the queue is led by node '%s', whose release could push messages out of a destination with a length limit: "+
			"upgrade that node first", leader)
	}
	if ask.Filter.State == broker.ReadyState { // that release does not know the condition, but takes only ready messages anyway
		var filter body
		_ = json.Unmarshal(b["filter"], &filter) // transfer has parsed it
		delete(filter, "state")
		b["filter"], _ = json.Marshal(filter)
	} else if counts, _ := c.presentCounts()(source); counts.Delayed > 0 {
		return badRequest("the queue is led by node '%s', whose release would leave its delayed messages behind: upgrade that node first", leader)
	}
	if ask.RedriveToQueue {
		b["redrive_to"] = json.RawMessage(`"queue"`)
	}
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}
	c.r.Body, c.r.ContentLength = io.NopCloser(bytes.NewReader(text)), int64(len(text))
	c.r.Header.Del("Content-Encoding")
	return nil
}

package amqp10

import (
	"maps"
	"slices"

	"amqpd/internal/protocol"
	"amqpd/internal/protocol/amqp10/frame"
)

var settleModes = [...]string{frame.SendUnsettled: "unsettled", frame.SendSettled: "settled", frame.SendMixed: "mixed"}

// views is protocol.Client.Sessions.
func (c *conn) views() (list []protocol.SessionView) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.sessions {
		if s != nil && !s.ended {
			list = append(list, s.view())
		}
	}
	return list
}

func (s *session) view() protocol.SessionView {
	v := protocol.SessionView{
		Channel: s.channel, HandleMax: s.handleMax, NextIncomingID: s.nextIncoming, IncomingWindow: s.incomingWindow(),
		NextOutgoingID: s.nextOutgoing, RemoteIncomingWindow: s.window, RemoteOutgoingWindow: s.remoteOutgoingWindow,
		Unsettled: s.unsettled.live,
	}
	for _, handle := range slices.Sorted(maps.Keys(s.links)) {
		l := s.links[handle]
		lv := protocol.LinkView{
			Handle: handle, Name: l.name, Address: l.address, SettleMode: settleModes[l.senderMode], DeliveryCount: l.count, Credit: l.credit,
		}
		switch {
		case l.detached:
		case l.in != nil:
			lv.MaxMessageSize, lv.Unconfirmed = uint64(s.c.settings.MaxMessageSize), l.in.unconfirmed
			v.Incoming = append(v.Incoming, lv)
		default:
			lv.MaxMessageSize, lv.Queue, lv.Filters = l.out.maxSize, l.out.queue, l.out.filters
			v.Outgoing = append(v.Outgoing, lv)
		}
	}
	return v
}

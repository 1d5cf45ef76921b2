package world

import (
	"bytes"
	"errors"
	"net"

	"amqpd/internal/amqp10"
	"amqpd/internal/amqp10/client"
	"amqpd/internal/amqp10/frame"
	"amqpd/test/internal/native"
)

func amqp10Queue(t *traffic) {
	t.receiveAMQP10(frame.Terminus{Kind: frame.KindSource, Address: "/queues/" + t.name})
	t.sendAMQP10("/queues/" + t.name)
}

func jmsSubscription(t *traffic) {
	t.receiveAMQP10(frame.Terminus{Kind: frame.KindSource, Address: t.name, Capabilities: []string{"topic"}, Durable: 1, Expiry: "never"})
	t.w.settle()
	t.sendAMQP10("/topic/" + t.name)
}

func loginAMQP10(socket net.Conn) error {
	_, err := client.Open(socket, client.Options{User: "guest", Password: "guest"})
	return err
}

// onLink starts a client with one link.
func (w *World) onLink(name string, terminus frame.Terminus, work func(*client.Session, *client.Link) error) {
	w.client(name, portAMQP, func(socket net.Conn) error {
		s, err := client.Open(socket, client.Options{User: "guest", Password: "guest", Container: name})
		if err != nil {
			return err
		}
		l, err := s.Attach("link", terminus, false)
		if err != nil {
			return err
		}
		return work(s, l)
	})
}

func (t *traffic) sendAMQP10(address string) {
	t.w.onLink("sender of "+t.name, frame.Terminus{Kind: frame.KindTarget, Address: address}, func(s *client.Session, l *client.Link) error {
		return t.oneByOne(func(m *message) (bool, error) {
			outcome := frame.None
			s.Answered = func(_, _ uint64, kind frame.Kind, _ *frame.Error) { outcome = kind }
			durable := native.Section(amqp10.SectionHeader, amqp10.List{true})
			err := errors.Join(l.Send(append(durable, native.Bare(string(m.body()))...)), s.Flush())
			for err == nil && outcome == frame.None {
				err = s.Wait()
			}
			return outcome == frame.KindAccepted, err
		})
	})
}

func (t *traffic) receiveAMQP10(source frame.Terminus) {
	t.w.onLink("receiver of "+t.name, source, func(s *client.Session, l *client.Link) error {
		credit := uint64(10)
		s.Delivered = func(_ *client.Link, id uint32, data []byte) error {
			m := t.deliver(data, false)
			if !bytes.HasSuffix(data, native.Bare(string(m.body()))) {
				t.w.violate("messages arrive as they were sent", "%v is %q", m, data)
			}
			m.arrived = true
			credit++
			return s.Write(l.AppendGrant(client.AppendAccepted(nil, id, id), credit))
		}
		err := s.Write(l.AppendGrant(nil, credit))
		for err == nil {
			err = s.Wait()
		}
		return err
	})
}

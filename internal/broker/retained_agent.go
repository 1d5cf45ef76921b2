package broker

import (
	"fmt"
	"time"

	"amqpd/amqp"
	"amqpd/internal/auth"
	"amqpd/internal/broker/sessions/retained"
	"amqpd/internal/plumbing/budget"
	"amqpd/internal/protocol"
)

const (
	// retainedPageMost limits the messages of a RetainedPage.
	retainedPageMost = 1000
	// retainedExamined limits the messages that are read for one page, of which a user may see few.
	retainedExamined = 20_000
)

// RetainedMessage is a retained message as operators see it.
type RetainedMessage struct {
	Message
	Topic   string
	Expires time.Time // zero means never
}

// RetainedQuery selects a page of retained messages.
type RetainedQuery struct {
	Prefix  string
	After   string // RetainedPage.Next of the previous page
	Limit   int    // messages
	MaxBody int    // bodies are truncated to this many bytes
}

// RetainedPage is a part of a virtual host's retained messages, in the byte order of their topics.
type RetainedPage struct {
	Messages []RetainedMessage
	Next     string // "" on the last page; a page before it may be empty
	Total    int    // in the virtual host, like Bytes
	Bytes    int64
	MaxBytes int64 // the limit of Bytes; 0 means none
}

// withRetained runs f with the virtual host's retained messages.
func (a *Agent) withRetained(f func(c *conn, all *retained.Messages) error) error {
	all, err := a.b.table.Messages(a.vhost.identity())
	if err != nil {
		return err
	}
	return a.withChannel(func(ch *channel) error { return f(ch.c, all) })
}

// authorizeRetained checks a permission for a message's exchange and key. The exchange may be gone.
func (c *conn) authorizeRetained(access auth.Access, r *protocol.Retained) error {
	if e := c.authorize(0, access, "exchange", r.Exchange); e != nil {
		return e
	}
	if x, exists := c.vhost.router.Exchange(r.Exchange); exists {
		if e := c.authorizeTopic(0, access, x, r.Key); e != nil {
			return e
		}
	}
	return nil
}

func viewRetained(r *protocol.Retained, maxBody int) RetainedMessage {
	m := batchMessage{header: r.Header}
	p := m.properties()
	list, _ := p.List()
	body := r.Body[:min(len(r.Body), maxBody)]
	if len(body) < len(r.Body) {
		body = append([]byte(nil), body...) // frees the rest
	}
	return RetainedMessage{
		Topic: r.Topic, Expires: r.Expires,
		Message: Message{Exchange: r.Exchange, RoutingKey: r.Key, Properties: list, Body: body, Size: len(r.Body)},
	}
}

// ListRetained returns a page of retained messages. It leaves out those that the user could not subscribe
// to, for lack of the read permission for their exchange or topic.
func (a *Agent) ListRetained(q RetainedQuery) (page RetainedPage, err error) {
	err = a.withRetained(func(c *conn, all *retained.Messages) error {
		usage := all.Usage()
		page = RetainedPage{Total: usage.Entries, Bytes: usage.Bytes, MaxBytes: max(a.b.options.Load().RetainedMaxBytes, 0)}
		for examined, size := 0, 0; ; examined++ {
			r, found := all.Next(q.Prefix, q.After)
			if !found {
				return nil
			}
			if len(page.Messages) >= min(max(q.Limit, 1), retainedPageMost) || examined == retainedExamined || size >= budget.Fit(getMaxBytes, 16) {
				page.Next = q.After
				return nil
			}
			if q.After = r.Topic; c.authorizeRetained(read, &r) == nil {
				page.Messages = append(page.Messages, viewRetained(&r, q.MaxBody))
				size += len(r.Header) + min(len(r.Body), q.MaxBody)
			}
		}
	})
	return page, err
}

// findRetained returns the retained message of a topic, or 404 or 403.
func (c *conn) findRetained(access auth.Access, all *retained.Messages, topic string) (protocol.Retained, error) {
	r, found := all.Get(topic)
	if !found {
		return r, amqp.NotFound(0, "no retained message for %s", resource("topic", c.vhost.name, topic))
	}
	return r, c.authorizeRetained(access, &r)
}

// Retained returns the retained message of a topic. It needs the permissions of ListRetained.
func (a *Agent) Retained(topic string, maxBody int) (m RetainedMessage, err error) {
	err = a.withRetained(func(c *conn, all *retained.Messages) error {
		r, err := c.findRetained(read, all, topic)
		if err == nil {
			m = viewRetained(&r, maxBody)
		}
		return err
	})
	return m, err
}

// DeleteRetained deletes the retained message of a topic. Like a client that does so, it needs the write
// permission for the message's exchange and topic.
func (a *Agent) DeleteRetained(topic string) error {
	return a.withRetained(func(c *conn, all *retained.Messages) error {
		if _, err := c.findRetained(write, all, topic); err != nil {
			return err
		}
		if err := a.who.caller.check(); err != nil {
			return err
		}
		all.Delete(topic)
		a.b.Audit(AuditEvent{Actor: a.who, Action: "retained.delete", Vhost: a.vhost.name, Object: topic})
		return all.Commit()
	})
}

// PurgeRetained is DeleteRetained for all topics with a prefix. It keeps and counts the messages that the
// user may not delete.
func (a *Agent) PurgeRetained(prefix string) (deleted, refused int, err error) {
	err = a.withRetained(func(c *conn, all *retained.Messages) error {
		if err := a.who.caller.check(); err != nil {
			return err
		}
		for r, found := all.Next(prefix, ""); found; r, found = all.Next(prefix, r.Topic) {
			if c.authorizeRetained(write, &r) != nil {
				refused++
				continue
			}
			all.Delete(r.Topic)
			deleted++
		}
		a.b.Audit(AuditEvent{
			Actor: a.who, Action: "retained.purge", Vhost: a.vhost.name, Object: prefix,
			Detail: fmt.Sprintf("deleted=%d refused=%d", deleted, refused),
		})
		return all.Commit()
	})
	return deleted, refused, err
}

// RetainedTotals counts what a node holds for MQTT, in all virtual hosts.
type RetainedTotals = retained.Totals

// RetainedTotals is safe for concurrent use.
func (b *Broker) RetainedTotals() RetainedTotals { return b.table.Totals() }

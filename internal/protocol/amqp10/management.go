package amqp10

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"amqpd/amqp"
	"amqpd/internal/message/amqp10"
	"amqpd/internal/protocol/amqp10/frame"
	"amqpd/internal/protocol/refusal"
)

// request is a management request.
type request struct {
	*session
	name  string // the second segment of the path, still percent-encoded for a binding
	query string
	body  amqp10.Value
	err   error // of the first field of the body that was invalid
}

// response has a body of the types of amqp10.Append.
type response struct {
	status int
	body   any
}

var noContent = response{status: http.StatusNoContent}

var routes = map[string]func(*request) (response, error){
	"GET /queues/*": (*request).getQueue, "PUT /queues/*": (*request).putQueue,
	"DELETE /queues/*": (*request).deleteQueue, "DELETE /queues/*/messages": (*request).purgeQueue,
	"PUT /exchanges/*": (*request).putExchange, "DELETE /exchanges/*": (*request).deleteExchange,
	"GET /bindings": (*request).getBindings, "POST /bindings": (*request).postBinding, "DELETE /bindings/*": (*request).deleteBinding,
	"PUT /auth/tokens": (*request).putToken,
}

// manage answers a request on the link that has the same name.
func (l *inLink) manage(m *amqp10.Message) error {
	s := l.s
	var pair *outLink
	for _, out := range s.consumers {
		if out.name == l.name && out.address == managementAddress {
			pair = out
		}
	}
	if pair == nil {
		return frame.Errorf(frame.IllegalState, "no link from %s has the name '%s'", managementAddress, l.name)
	}
	r, err := s.serve(string(m.Property(amqp10.FieldSubject).Data), string(m.Property(amqp10.FieldTo).Data), m.Value)
	if err != nil {
		r = response{statusOf(err), errorOf(err).Description}
	}
	if r.status == 0 {
		return err
	}
	if err != nil {
		refusal.Report(s.c.broker, refusalOf(errorOf(err)))
	}
	id := m.Property(amqp10.FieldMessageID).Encode()
	reply := amqp10.AppendComposite(nil, amqp10.SectionProperties, nil, nil, "$me", strconv.Itoa(r.status), nil, id)
	reply = amqp10.Append(amqp10.AppendDescriptor(reply, amqp10.SectionApplication), amqp10.Map{"http:response", "1.1"})
	reply = amqp10.Append(amqp10.AppendDescriptor(reply, amqp10.SectionValue), r.body)
	l.answer(frame.Accepted)
	s.emit(func(b []byte) []byte { return pair.appendReply(b, &delivery{link: pair, rest: reply}) })
	return nil
}

func (s *session) serve(method, target string, body amqp10.Value) (response, error) {
	path, query, _ := strings.Cut(target, "?")
	r, segments := &request{session: s, query: query, body: body}, strings.SplitN(path, "/", 4)
	if len(segments) > 2 && segments[1] != "auth" {
		r.name, segments[2] = segments[2], "*"
		if segments[1] != "bindings" {
			name, err := url.PathUnescape(r.name)
			if err != nil || !isName(name) || name == "" && method != http.MethodPut {
				return response{}, badRequest("'%.300s' is no valid name", r.name)
			}
			r.name = name
		}
	}
	if handle := routes[method+" "+strings.Join(segments, "/")]; handle != nil {
		return handle(r)
	}
	return response{}, badRequest("there is no operation %.20s %.300s", method, path)
}

func badRequest(format string, args ...any) error {
	return frame.Errorf(frame.InvalidField, format, args...)
}

// statusOf returns the status for an error, or 0 if the session ends instead.
func statusOf(err error) int {
	e, cause := errorOf(err), causeOf(err)
	switch {
	case isFatal(err), cause.DeniesAccess():
		return 0
	case e.Condition == frame.Unauthorized, e.Condition == frame.LimitExceeded, cause == amqp.CauseLimit:
		return http.StatusForbidden
	case e.Condition == frame.NotFound:
		return http.StatusNotFound
	case cause == amqp.CauseArgument, cause == amqp.CauseInequivalent:
		return http.StatusConflict
	case e.Condition == frame.InternalError:
		return http.StatusServiceUnavailable
	}
	return http.StatusBadRequest
}

// field returns a field of the body, and notes an error if it is present but not valid.
func (r *request) field(name string, valid func(amqp10.Value) bool) amqp10.Value {
	v := r.body.Get(name)
	if !r.body.Absent() && (r.body.Code != amqp10.CodeMap || !r.body.WellFormed()) {
		r.err = badRequest("the body must be a map")
	} else if !v.Absent() && !valid(v) {
		r.err = errors.Join(r.err, badRequest("'%s' has an invalid value", name))
	}
	return v
}

func (r *request) flag(name string, otherwise bool) bool {
	v := r.field(name, amqp10.Value.IsBool)
	return v.IsTrue() || v.Absent() && otherwise
}

func (r *request) text(name string) string {
	return string(r.field(name, func(v amqp10.Value) bool { return v.IsText() && isName(string(v.Data)) }).Data)
}

func (r *request) arguments() (t amqp.Table) {
	r.field("arguments", func(v amqp10.Value) (ok bool) {
		t, ok = v.Table()
		return ok
	})
	return t
}

// run runs a method that was made of the body's fields.
func (r *request) run(m amqp.Method) (counts, error) {
	if r.err != nil {
		return counts{}, r.err
	}
	return r.ask(m)
}

// putToken replaces the client's token. The broker checks consumers again, and this checks publishers.
func (r *request) putToken() (response, error) {
	c := r.c
	if err := c.broker.UpdateSecret(string(r.body.Data)); err != nil {
		c.close(restate(frame.Unauthorized, err))
		return response{}, errEnded
	}
	for _, s := range c.sessions {
		if s == nil {
			continue
		}
		for _, l := range s.links {
			if l.in == nil || l.in.role != publisher || l.address == "" || l.detached {
				continue
			}
			if err := l.in.checkTarget(); err != nil {
				l.failLater(errorOf(err))
			}
		}
	}
	return noContent, nil
}

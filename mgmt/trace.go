package mgmt

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"amqpd/internal/broker"
)

// tracePace is the time between two polls of a trace.
const tracePace = 200 * time.Millisecond

// traceInputs describes a trace's filter. It has no condition on the body, which would be searched under a queue's lock.
var traceInputs = append(slices.DeleteFunc(slices.Clone(filterInputs), func(in input) bool {
	return !slices.Contains([]string{"exchange", "routing_key", "routing_key_pattern", "header", "message_id"}, in.name)
}), input{name: "queue", kind: "string", doc: "Only this queue's events, and the publishes that are routed to it"})

// getTrace handles GET /api/trace/{vhost}. It sends server-sent events until the client disconnects or loses its
// rights, or the node stops.
func getTrace(c *call) error {
	t, err := c.startTrace()
	if err != nil {
		return err
	}
	defer t.Close()
	c.streamHead()
	if c.r.Method == http.MethodHead {
		return nil
	}
	st := &liveStream{c: c, began: c.user, checked: time.Now()}
	st.sendTraced(&broker.TraceEvent{Time: time.Now(), Kind: "started"})
	pace := time.NewTicker(tracePace)
	defer pace.Stop()
	for st.flush(); st.failed == nil; st.flush() {
		select {
		case <-pace.C:
		case <-c.s.stopping:
		case <-c.r.Context().Done():
			return nil
		}
		if reason := st.continueTrace(t); reason != "" {
			st.sendTraced(&broker.TraceEvent{Time: time.Now(), Kind: "ended", Reason: reason})
			break
		}
	}
	return nil
}

func (c *call) startTrace() (*broker.Trace, error) {
	if err := c.checkQueryNames(traceInputs); err != nil {
		return nil, err
	}
	if len(c.queries()["queue"]) > 1 {
		return nil, badRequest("A trace takes one queue. Leave it out to trace all queues.")
	}
	filter, err := c.filter()
	if err != nil {
		return nil, err
	}
	a, err := c.agent()
	if err != nil {
		return nil, err
	}
	t, err := a.Trace(c.query("queue"), filter)
	if errors.Is(err, broker.ErrTooManyTraces) {
		return nil, &apiError{http.StatusTooManyRequests, "too_many_traces", str(err.Error())}
	} else if err != nil {
		return nil, readError(err)
	}
	c.s.broker.Audit(broker.AuditEvent{Actor: c.actor(), Action: "trace.start", Vhost: c.path("vhost"), Object: cmp.Or(c.query("queue"), c.query("exchange"))})
	return t, nil
}

// continueTrace sends a trace's new events. It returns why the trace must end, or "".
func (st *liveStream) continueTrace(t *broker.Trace) (reason string) {
	c := st.c
	if reason := st.endReason(); reason != "" {
		return reason
	}
	a, err := c.s.broker.AsUser(c.actor(), c.user, c.peer(), c.path("vhost"))
	if err != nil {
		return err.Error()
	}
	events, err := t.Next(a)
	if err != nil {
		return err.Error()
	}
	for i := range events {
		e := &events[i]
		if !c.sees(e.User) {
			e.User, e.Connection, e.ProvidedName = "", "", ""
		}
		st.sendTraced(e)
	}
	if time.Since(st.wrote) >= streamQuiet {
		st.write([]byte(": quiet\n\n"))
	}
	return ""
}

func (st *liveStream) sendTraced(e *broker.TraceEvent) {
	text, _ := json.Marshal(e) // all its fields have a JSON form
	st.write(slices.Concat([]byte("data: "), text, []byte("\n\n")))
}

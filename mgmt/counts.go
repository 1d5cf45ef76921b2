package mgmt

import (
	"encoding/json"
	"errors"
	"slices"
	"time"

	"amqpd/internal/api/messagecount"
)

// countsPace is the time between two reports of a count's progress.
const countsPace = 250 * time.Millisecond

// countsInputs describes the query parameters of getCounts.
var countsInputs = slices.Concat([]input{
	{name: "by", kind: "array", doc: "Up to four of death, routing_key and header:NAME"},
	stateInput,
}, filterInputs)

// getCounts handles GET /api/queues/{vhost}/{queue}/counts, an amqpd extension. It sends server-sent events with the counts
// so far. The last event has "done" or "error". A client cancels the count by closing the connection.
func getCounts(c *call) error {
	if err := c.checkQueryNames(countsInputs); err != nil {
		return err
	}
	filter, err := c.filter()
	if err != nil {
		return err
	}
	if filter.State, err = c.messageState(); err != nil {
		return err
	}
	counts, err := messagecount.New(c.queries()["by"])
	if err != nil {
		return badRequest("%v", err)
	}
	a, err := c.agent()
	if err != nil {
		return err
	}
	if err := c.takeTurn(); err != nil {
		return err
	}
	s := countsStream{stream: &liveStream{c: c, began: c.user, checked: time.Now()}, counts: counts}
	err = a.CountMessages(c.path("queue"), filter, counts, s.proceed)
	c.endTurn()
	if err != nil && s.sent.IsZero() {
		return readError(err)
	}
	s.send(err)
	return nil
}

// countsStream is the response of getCounts.
type countsStream struct {
	stream *liveStream
	counts *messagecount.Counts
	sent   time.Time // of the last report; zero before the response has begun
}

// proceed runs between two steps of the count. It lets other costly requests take their turn, and reports the progress.
func (s *countsStream) proceed() error {
	c := s.stream.c
	c.endTurn()
	if time.Since(s.sent) >= countsPace {
		if reason := s.stream.endReason(); reason != "" {
			return errors.New(reason)
		}
		s.send(nil)
	}
	if s.stream.failed != nil || c.r.Context().Err() != nil {
		return errClientLeft
	}
	return c.takeTurn()
}

// send reports the counts so far, with the error that has ended the count, if any.
func (s *countsStream) send(failure error) {
	if s.sent.IsZero() {
		s.stream.c.streamHead()
	}
	report := s.counts.Report()
	if failure != nil {
		report.Error = failure.Error()
	}
	text, _ := json.Marshal(report) // all its fields have a JSON form
	s.stream.write(slices.Concat([]byte("data: "), text, []byte("\n\n")))
	s.stream.flush()
	s.sent = time.Now()
}

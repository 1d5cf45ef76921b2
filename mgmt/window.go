package mgmt

import (
	"net/http"
	"strconv"

	"amqpd/mgmt/nodes"
)

// maxSamples limits the number of steps in a window (management-api §5.1).
const maxSamples = 500

// Window selects n samples that are step seconds apart and end at last.
type window struct {
	last, step int64 // Unix time; seconds
	n          int
}

// first returns the Unix time of the oldest sample.
func (w *window) first() int64 { return w.last - int64(w.n-1)*w.step }

// Windows holds the sample windows that a query requests. The others are nil (management-api §5.1).
type windows struct {
	lengths, messages, data, node *window
	now                           int64 // Unix milliseconds; rates are computed up to this time
}

// on returns w for an object on the given node, whose last report may be older than w.Now.
func (w windows) on(all *nodes.All, node string) windows {
	w.now = min(w.now, all.SaidAt(node).UnixMilli())
	return w
}

// windows parses the range parameters. fault is the error name for an invalid range, which depends on
// the endpoint.
func (c *call) windows(fault string) (windows, error) {
	w := windows{now: c.s.clock()}
	for _, p := range []struct {
		name string
		to   **window
	}{{"lengths", &w.lengths}, {"msg_rates", &w.messages}, {"data_rates", &w.data}, {"node_stats", &w.node}} {
		age, ageErr := strconv.ParseInt(c.query(p.name+"_age"), 10, 64)
		step, stepErr := strconv.ParseInt(c.query(p.name+"_incr"), 10, 64)
		if ageErr != nil || stepErr != nil {
			continue
		}
		found, ok := newWindow(age, step, w.now)
		if !ok {
			return w, &apiError{http.StatusBadRequest, fault,
				str("Invalid range parameters: age " + strconv.FormatInt(age, 10) + ", incr " + strconv.FormatInt(step, 10))}
		}
		*p.to = found
	}
	return w, nil
}

// Error names for invalid range parameters: that of most endpoints, and that of the lists of queues,
// exchanges and virtual hosts.
const (
	rangeFault     = "bad_request"
	listRangeFault = "invalid_range_parameters"
)

// NewWindow returns the window of age seconds up to now, in Unix milliseconds. It returns false if the
// range is invalid or has too many steps.
func newWindow(age, step, now int64) (*window, bool) {
	if age <= 0 || step <= 0 || age/step > maxSamples || age/step == maxSamples && age%step != 0 {
		return nil, false
	}
	unit := min(step, tick)
	if step%tick == 0 {
		unit = step
	}
	return &window{last: now / 1000 / unit * unit, step: step, n: int(age/step) + 1}, true
}

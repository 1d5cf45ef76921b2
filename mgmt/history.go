package mgmt

import (
	"net/http"
	"strconv"

	"amqpd/mgmt/timeseries"
)

// windows parses the range parameters. fault is the error name for an invalid range, which depends on
// the endpoint.
func (c *call) windows(fault string) (timeseries.Windows, error) {
	w := timeseries.Windows{Now: c.s.clock(), Past: fault != listRangeFault}
	until := w.Now
	text := c.query(untilInput.name)
	w.WithPeaks = text != ""
	if w.WithPeaks && text != untilNow {
		var err error
		until, err = strconv.ParseInt(text, 10, 64)
		if err != nil || until <= 0 {
			return w, &apiError{http.StatusBadRequest, fault, str("samples_until must be a Unix time in milliseconds, or now")}
		}
	}
	if w.WithPeaks && !w.Past {
		return w, &apiError{http.StatusBadRequest, fault, str("samples_until is not available for this list; ask for a single object")}
	}
	for _, p := range []struct {
		name string
		to   **timeseries.Window
	}{{"lengths", &w.Lengths}, {"msg_rates", &w.Messages}, {"data_rates", &w.Data}, {"node_stats", &w.Node}} {
		age, ageErr := strconv.ParseInt(c.query(p.name+"_age"), 10, 64)
		step, stepErr := strconv.ParseInt(c.query(p.name+"_incr"), 10, 64)
		if ageErr != nil || stepErr != nil {
			continue
		}
		found, ok := timeseries.NewWindow(age, step, min(until, w.Now))
		if !ok {
			return w, &apiError{http.StatusBadRequest, fault,
				str("Invalid range parameters: age " + strconv.FormatInt(age, 10) + ", incr " + strconv.FormatInt(step, 10))}
		}
		switch {
		case text == untilNow:
			found.EndAt(found.NextEnd(), w.Now)
		case w.WithPeaks:
			found.EndAt(until, w.Now)
		}
		*p.to = found
	}
	return w, nil
}

// sampledPaths are the routes whose samples reach back eight days, with the kinds of samples that each has.
var sampledPaths = map[string][]string{
	"/api/overview":                     {"lengths", "msg_rates", "data_rates"},
	"/api/vhosts/{vhost}":               {"lengths", "msg_rates", "data_rates"},
	"/api/queues/{vhost}/{queue}":       {"lengths", "msg_rates"},
	"/api/exchanges/{vhost}/{exchange}": {"msg_rates"},
	"/api/nodes/{node}":                 {"node_stats"},
}

// untilNow is the value of samples_until that includes the step which has not ended yet.
const untilNow = "now"

var untilInput = input{name: "samples_until", kind: "string", doc: "The Unix time in milliseconds at which the samples end, or now; by default the last whole step"}

// sampleInputs describes the range parameters of a route for the OpenAPI document.
func sampleInputs(r route) (inputs []input) {
	kinds := sampledPaths[r.path]
	if r.method != http.MethodGet || kinds == nil {
		return nil
	}
	for _, kind := range kinds {
		inputs = append(inputs,
			input{name: kind + "_age", kind: "integer", doc: "The number of seconds that the samples cover; they are kept for eight days"},
			input{name: kind + "_incr", kind: "integer", doc: "The number of seconds between samples, of which there may be 500"})
	}
	return append(inputs, untilInput)
}

// Error names for invalid range parameters: that of most endpoints, and that of the lists of queues,
// exchanges and virtual hosts.
const (
	rangeFault     = "bad_request"
	listRangeFault = "invalid_range_parameters"
)

// deleteStatistics handles DELETE /api/reset and /api/reset/{node}. It discards the samples; counters
// keep their values.
func deleteStatistics(c *call) error {
	c.s.sampler.Reset()
	return c.noContent()
}

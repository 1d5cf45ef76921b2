package mgmt

import (
	"net/http"
	"strconv"

	"amqpd/mgmt/internal/history"
)

// windows parses the range parameters. fault is the error name for an invalid range, which depends on
// the endpoint.
func (c *call) windows(fault string) (history.Windows, error) {
	w := history.Windows{Now: c.s.clock()}
	for _, p := range []struct {
		name string
		to   **history.Window
	}{{"lengths", &w.Lengths}, {"msg_rates", &w.Messages}, {"data_rates", &w.Data}, {"node_stats", &w.Node}} {
		age, ageErr := strconv.ParseInt(c.query(p.name+"_age"), 10, 64)
		step, stepErr := strconv.ParseInt(c.query(p.name+"_incr"), 10, 64)
		if ageErr != nil || stepErr != nil {
			continue
		}
		found, ok := history.NewWindow(age, step, w.Now)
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

// deleteStatistics handles DELETE /api/reset and /api/reset/{node}. It discards the samples; counters
// keep their values.
func deleteStatistics(c *call) error {
	c.s.sampler.Reset()
	return c.noContent()
}

package mgmt

import (
	"amqpd/internal/api/limituse"
	"amqpd/mgmt/findings"
)

// CountFindings calls f with the number of findings of each kind and severity that the last check had. It leaves out
// those that are muted, or follow from another.
func (s *Server) CountFindings(f func(kind, severity string, n int)) {
	type class struct {
		kind     *findings.Kind
		severity findings.Severity
	}
	counts := map[class]int{}
	for _, found := range s.findings.latest().Findings {
		if found.MutedUntil == 0 && !found.Consequence {
			counts[class{found.Kind, found.Severity}]++
		}
	}
	for _, kind := range findings.Kinds {
		for severity := range findings.Critical + 1 {
			f(kind.Code, severity.String(), counts[class{kind, severity}])
		}
	}
}

// CheckedLimits returns the cluster's limits and dates as of the last check. The list must not be changed.
func (s *Server) CheckedLimits() []limituse.Use { return s.findings.last.Load().limits }

// WebhookFailures returns how many of this node's requests to the webhook have failed.
func (s *Server) WebhookFailures() uint64 { return s.announcer.failures.Load() }
